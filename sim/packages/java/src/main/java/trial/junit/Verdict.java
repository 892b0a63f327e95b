package trial.junit;

import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;

/**
 * What Trial's checks made of a cluster's traffic.
 *
 * @param ok whether the trial came out as its scenario expects
 * @param text what Trial printed, with the findings and the report's path
 * @param report the HTML report, if one was written
 * @param result the line of {@code --json}, with {@code verdict} and {@code findings}; empty if nothing was judged
 */
public record Verdict(boolean ok, String text, Optional<Path> report, Map<String, Object> result) {}
