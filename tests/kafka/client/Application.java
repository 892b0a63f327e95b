import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.LogTruncationException;
import org.apache.kafka.clients.consumer.NoOffsetForPartitionException;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.clients.consumer.RangeAssignor;
import org.apache.kafka.clients.consumer.RoundRobinAssignor;
import org.apache.kafka.clients.consumer.StickyAssignor;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.internals.Sender;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.TransactionAbortedException;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs producers and consumers, each on a thread of its own. A line of input is the number of an application and its
 * commands; a line of output is that number and something that the application has seen.
 */
public final class Application implements ConsumerRebalanceListener {
    private static final TopicPartition FIRST = new TopicPartition("t", 0);
    private static final Duration POLL = Duration.ofMillis(20);
    private static final Map<String, Class<?>> ASSIGNORS = Map.of(
            "range", RangeAssignor.class,
            "roundrobin", RoundRobinAssignor.class,
            "sticky", StickyAssignor.class,
            "cooperative-sticky", CooperativeStickyAssignor.class);

    private final String number;
    private final BlockingQueue<String> lines = new LinkedBlockingQueue<>();
    private final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
    private KafkaProducer<String, String> producer;
    private KafkaConsumer<String, String> consumer;
    private boolean polling;
    private boolean disposed;
    private int asyncCommits;

    private Application(String number) {
        this.number = number;
    }

    public static void main(String[] args) throws IOException {
        Map<String, Application> applications = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        System.out.println("ready");
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] parts = line.split(" ", 2);
            applications.computeIfAbsent(parts[0], Application::start).lines.add(parts[1]);
            if (parts[1].equals("dispose")) {
                applications.remove(parts[0]);
            }
        }
        System.exit(0);
    }

    private static Application start(String number) {
        var application = new Application(number);
        new Thread(application::run).start();
        return application;
    }

    private void run() {
        try {
            while (!disposed) {
                String line = polling ? lines.poll() : lines.take();
                if (line == null) {
                    poll();
                } else if (!line.isEmpty()) {
                    for (String command : line.split(";")) {
                        execute(List.of(command.split(" ")));
                    }
                }
            }
        } catch (InterruptedException | RuntimeException e) {
            say("the application ended with " + e);
        }
    }

    private void execute(List<String> command) {
        List<String> args = command.subList(1, command.size());
        switch (command.get(0)) {
            case "Producer" -> producer = new KafkaProducer<>(config(args), new StringSerializer(), new StringSerializer());
            case "Consumer" -> consumer = new KafkaConsumer<>(config(args), new StringDeserializer(), new StringDeserializer());
            case "send" -> args.forEach(value -> send(0, value));
            case "send-to" -> send(Integer.parseInt(args.get(0)), args.get(1));
            case "keep-awake" -> keepAwake();
            case "subscribe" -> consumer.subscribe(List.of(FIRST.topic()), this);
            case "assign" -> consumer.assign(List.of(FIRST));
            case "poll" -> polling = true;
            case "work" -> polling = false;
            case "seek" -> consumer.seek(FIRST, Long.parseLong(args.get(0)));
            case "init" -> call("init_transactions", producer::initTransactions);
            case "begin" -> call("begin_transaction", producer::beginTransaction);
            case "offset" -> call("send_offsets_to_transaction", () -> sendOffset(args.get(0), args.get(1)));
            case "abort" -> call("abort_transaction", producer::abortTransaction);
            case "commit" -> {
                if (producer != null) {
                    call("commit_transaction", producer::commitTransaction);
                } else {
                    commit();
                }
            }
            case "commit-async" -> {
                String name = "asynchronous commit " + ++asyncCommits;
                consumer.commitAsync((offsets, error) -> say(name + (error == null ? " succeeded" : " failed")));
            }
            case "close" -> {
                polling = false;
                consumer.close();
                say("closed");
            }
            case "dispose" -> dispose();
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    private static Map<String, Object> config(List<String> settings) {
        Map<String, Object> config = new HashMap<>(Map.of("enable.metrics.push", "false", "metric.reporters", ""));
        for (String setting : settings) {
            String[] parts = setting.split("=", 2);
            boolean isAssignor = parts[0].equals("partition.assignment.strategy");
            config.put(parts[0], isAssignor ? ASSIGNORS.get(parts[1]).getName() : parts[1]);
        }
        return config;
    }

    /** {@code a} is a value of one letter, and {@code a*100} one of a hundred. */
    private void send(int partition, String value) {
        String[] parts = value.split("\\*");
        String letter = parts[0];
        String text = letter.repeat(parts.length > 1 ? Integer.parseInt(parts[1]) : 1);
        // The callback still runs after `send` has thrown. Trial's client has only the future, which is lost then.
        var refused = new AtomicBoolean();
        try {
            producer.send(new ProducerRecord<>(FIRST.topic(), partition, null, text), (metadata, error) -> {
                if (!refused.get()) {
                    say(letter + (error == null ? " is at offset " + metadata.offset() : " failed with error code " + code(error)));
                }
            });
        } catch (KafkaException | IllegalStateException e) {
            refused.set(true);
            say(letter + " was refused");
        }
    }

    /** Wakes the sender thread regularly, as other traffic would. An idle one can oversleep a request's timeout. */
    private void keepAwake() {
        try {
            var field = KafkaProducer.class.getDeclaredField("sender");
            field.setAccessible(true);
            var sender = (Sender) field.get(producer);
            timer.scheduleWithFixedDelay(sender::wakeup, 0, POLL.toMillis(), TimeUnit.MILLISECONDS);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    /** The exception for a record that an abort has dropped has no code of its own. */
    private static short code(Exception e) {
        return (e instanceof TransactionAbortedException ? Errors.TRANSACTION_ABORTABLE : Errors.forException(e)).code();
    }

    private void sendOffset(String partition, String offset) {
        var id = new TopicPartition(FIRST.topic(), Integer.parseInt(partition));
        var member = new ConsumerGroupMetadata("g", 1, "me", Optional.empty());
        producer.sendOffsetsToTransaction(Map.of(id, new OffsetAndMetadata(Long.parseLong(offset))), member);
    }

    /** Whether a failure is fatal shows in the abort that follows it. */
    private void call(String name, Runnable call) {
        String outcome = "succeeded";
        try {
            call.run();
        } catch (TimeoutException e) {
            outcome = "timed out";
        } catch (ProducerFencedException e) {
            outcome = "was fenced";
        } catch (IllegalStateException e) {
            // With a cause, it reports an earlier fatal error.
            outcome = e.getCause() == null ? "is out of order" : "failed";
        } catch (KafkaException e) {
            outcome = "failed";
        }
        say("call " + name + " " + outcome);
    }

    /** After an exception the application stops polling until it is told to go on. */
    private void poll() {
        try {
            consumer.poll(POLL).forEach(r -> say("polled " + r.topic() + "-" + r.partition() + " at " + r.offset()));
        } catch (KafkaException | IllegalStateException e) {
            polling = false;
            say("poll failed: " + kind(e));
        }
    }

    private static String kind(RuntimeException e) {
        if (e instanceof NoOffsetForPartitionException) {
            return "no offset";
        } else if (e instanceof LogTruncationException) {
            return "truncated";
        }
        return e instanceof OffsetOutOfRangeException ? "out of range" : "error";
    }

    private void commit() {
        try {
            consumer.commitSync();
            say("commit succeeded");
        } catch (KafkaException e) {
            say("commit failed");
        }
    }

    private void dispose() {
        disposed = true;
        timer.shutdown();
        if (producer != null) {
            producer.close(Duration.ZERO);
        } else {
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        say("revoked", partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        say("lost", partitions);
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        say("assigned", partitions);
    }

    private void say(String what, Collection<TopicPartition> partitions) {
        say(what + " " + partitions.stream().map(TopicPartition::partition).sorted().toList());
    }

    private void say(String text) {
        System.out.println(number + " " + text);
    }
}
