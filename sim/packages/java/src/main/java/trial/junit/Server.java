package trial.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.jr.ob.JSON;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.TreeMap;

/** A {@code trial serve --managed} process. */
final class Server {
    private static Path binary;

    final Map<String, String> environment = new TreeMap<>();
    private final Path folder;
    private final Process process;
    private Verdict verdict;

    Server(List<String> arguments, String name) throws IOException {
        var builder = new ProcessBuilder(binary().toString(), "serve", "--managed", "--json", "--no-plots", "--port=0");
        Path runs = Files.createDirectories(Path.of("trial-runs").toAbsolutePath());
        folder = Files.createTempDirectory(runs, String.format("%.80s-", name).replaceAll("[^A-Za-z0-9]+", "-"));
        builder.command().add("--out=" + folder);
        builder.command().addAll(arguments);
        process = builder.redirectError(folder.resolve("serve.log").toFile()).start();
        Map<String, Object> announcement = nextObject();
        if (!(announcement.get("environment") instanceof Map<?, ?> announced)) {
            String text = stop().text();
            removeFiles();
            throw new IllegalStateException("Trial did not start:\n" + text);
        }
        announced.forEach((variable, value) -> environment.put(variable.toString(), value.toString()));
        if (announcement.get("inherited") instanceof List<?> inherited) {
            inherited.forEach(variable -> environment.put(variable.toString(), System.getenv(variable.toString())));
        }
    }

    Verdict stop() throws IOException {
        if (verdict == null) {
            process.getOutputStream().close();
            Map<String, Object> result = nextObject();
            int code = process.onExit().join().exitValue();
            String text = Files.readString(folder.resolve("serve.log"));
            text += code == 0 ? "" : "trial serve exited with " + code;
            try (var files = Files.walk(folder)) {
                verdict = new Verdict(code == 0, text, files.filter(f -> f.endsWith("report.html")).findAny(), result);
            }
        }
        return verdict;
    }

    void removeFiles() throws IOException {
        if (Files.exists(folder)) {
            try (var files = Files.walk(folder)) {
                files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
            }
        }
    }

    private Map<String, Object> nextObject() throws IOException {
        var lines = process.inputReader(UTF_8).lines();
        return JSON.std.mapFrom(lines.filter(line -> line.startsWith("{")).findFirst().orElse("{}"));
    }

    /** Unpacks the binary once for each JVM, to a file that only this user can write. */
    private static synchronized Path binary() throws IOException {
        if (binary != null) {
            return binary;
        }
        String system = System.getProperty("os.name").toLowerCase(Locale.ROOT).replace("mac os x", "darwin");
        String platform = system + "-" + System.getProperty("os.arch").replace("amd64", "x86_64");
        try (var packed = Server.class.getResourceAsStream(platform + "/trial")) {
            if (packed == null) {
                throw new IllegalStateException("this jar has no binary for " + platform + "; install one that has");
            }
            Path file = Files.createTempFile("trial-", "");
            file.toFile().deleteOnExit();
            try (var unpacked = Files.newOutputStream(file)) {
                packed.transferTo(unpacked);
            }
            binary = Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwx------"));
        }
        return binary;
    }
}
