import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;

/** Experiments on share groups. On Apache Kafka, the one argument is the process id of broker 2. */
public final class Share {
    private static final int PATIENCE = Experiment.PATIENCE;
    private static final int QUIET = Experiment.QUIET;
    private static final String IMPLICIT = "share.acknowledgement.mode=implicit";
    private static final String DEAD_LETTERS = "errors.deadletterqueue.topic.name=";
    private static final List<Thread> THREADS = new ArrayList<>();

    private interface Script {
        void run(Experiment experiment) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        // The coordinators are on broker 1, so that the failover moves only a leader.
        Experiment.createTopic("__consumer_offsets", List.of(1), "cleanup.policy=compact");
        Experiment.createTopic("__share_group_state", List.of(1), "retention.ms=-1");
        for (String topic : List.of("dlq.headers", "dlq.copies", "unprefixed")) {
            Experiment.createTopic(topic, List.of(1), "errors.deadletterqueue.group.enable=true");
        }
        Experiment.createTopic("dlq.closed", List.of(1));
        // This one runs alone, so that no timer includes the first use of a feature.
        start("acknowledge", Share::acknowledge);
        await();
        start("renew", Share::renew);
        start("expiry", Share::expiry);
        start("window", Share::window);
        start("limit", Share::limit);
        start("implicit", Share::implicit);
        start("latest", Share::latest);
        start("committed", Share::committed);
        start("aborted", Share::abortedWindow);
        start("dead", it -> deadLetters(it, "dlq.headers"));
        start("copy", it -> deadLetters(it, "dlq.copies", "errors.deadletterqueue.copy.record.enable=true"));
        start("closed", it -> deadLetters(it, "dlq.closed"));
        start("prefix", it -> deadLetters(it, "unprefixed"));
        start("missing", Share::missingTopic);
        await();
        start("failover", it -> failover(it, args));
        await();
        System.exit(0);
    }

    private static void acknowledge(Experiment it) throws Exception {
        it.prepare(3);
        var member = it.member();
        it.see("first", member.poll(PATIENCE));
        it.see("commit", member.commit(offset -> List.of(ACCEPT, REJECT, RELEASE).get((int) offset)));
        it.see("at once", member.poll(QUIET));
        it.see("second commit", member.commit(offset -> ACCEPT));
    }

    private static void expiry(Experiment it) throws Exception {
        it.prepare(2);
        var slow = it.member();
        it.see("first", slow.poll(PATIENCE));
        it.mark();
        var other = it.member();
        it.see("second", other.poll(PATIENCE));
        it.time("lock");
        it.see("late accept", slow.commit(offset -> ACCEPT));
        it.see("accept", other.commit(offset -> ACCEPT));
    }

    private static void renew(Experiment it) throws Exception {
        it.prepare(1);
        var slow = it.member();
        it.mark();
        it.see("first", slow.poll(PATIENCE));
        it.time("first records");
        var other = it.member();
        it.see("while held", other.poll(20));
        it.see("renewal", slow.commit(offset -> RENEW));
        it.mark();
        it.see("holder's next poll", slow.poll(QUIET));
        it.see("second", other.poll(PATIENCE));
        it.time("renewed lock");
        other.commit(offset -> ACCEPT);
    }

    private static void window(Experiment it) throws Exception {
        it.prepare(1, "share.partition.max.record.locks=100");
        it.see("held", it.member().poll(PATIENCE));
        it.mark();
        for (int batch = 0; batch < 5; batch++) {
            it.send(40);
        }
        var other = it.member("max.poll.records=40");
        it.see("until it stops", other.drain(offset -> ACCEPT));
        it.see("expired", other.poll(PATIENCE));
        it.time("stop");
        other.commit(offset -> ACCEPT);
        it.see("rest", other.drain(offset -> ACCEPT));
    }

    private static void limit(Experiment it) throws Exception {
        it.prepare(8);
        it.see("deliveries", it.member().drain(offset -> RELEASE));
    }

    private static void implicit(Experiment it) throws Exception {
        it.prepare(4);
        for (String mode : List.of("batch_optimized", "record_limit")) {
            var member = it.member(IMPLICIT, "max.poll.records=1", "share.acquire.mode=" + mode);
            it.see(mode, member.poll(PATIENCE));
            member.close();
        }
        var member = it.member(IMPLICIT);
        it.see("after closing", List.of(member.poll(PATIENCE), member.poll(QUIET), member.poll(QUIET)));
    }

    private static void latest(Experiment it) throws Exception {
        Experiment.createTopic("latest", List.of(1));
        it.send(2);
        var member = it.member();
        it.see("earlier records", member.poll(20));
        it.see("offsets before a write", it.offsets());
        it.send(1);
        it.see("later records", member.drain(offset -> ACCEPT));
    }

    private static void committed(Experiment it) throws Exception {
        it.prepare(1, "share.isolation.level=read_committed");
        var producer = it.producer("transactional.id=committed");
        producer.initTransactions();
        producer.beginTransaction();
        it.send(producer, 2);
        producer.abortTransaction();
        producer.beginTransaction();
        it.send(producer, 2);
        var member = it.member();
        it.see("while open", member.drain(offset -> ACCEPT));
        producer.commitTransaction();
        it.see("after the commit", member.drain(offset -> ACCEPT));
    }

    /** Aborted records are archived without moving the start offset, so they can fill the window for good. */
    private static void abortedWindow(Experiment it) throws Exception {
        it.prepare(1, "share.isolation.level=read_committed", "share.partition.max.record.locks=100");
        var member = it.member();
        it.see("before", member.drain(offset -> ACCEPT));
        var producer = it.producer("transactional.id=aborted");
        producer.initTransactions();
        producer.beginTransaction();
        it.send(producer, 150);
        producer.abortTransaction();
        it.send(1);
        it.see("the next record", member.poll(20));
    }

    private static void deadLetters(Experiment it, String topic, String... settings) throws Exception {
        it.prepare(3, DEAD_LETTERS + topic);
        it.configure(settings);
        it.see("deliveries", it.member().drain(offset -> List.of(ACCEPT, REJECT, RELEASE).get((int) offset)));
        it.see("letters", Experiment.read(topic));
    }

    private static void missingTopic(Experiment it) throws Exception {
        it.prepare(1, DEAD_LETTERS + "dlq.missing");
        it.see("deliveries", it.member().drain(offset -> REJECT));
    }

    private static void failover(Experiment it, String[] args) throws Exception {
        Experiment.createTopic("failover", List.of(2, 1));
        it.configure("share.auto.offset.reset=earliest");
        it.send(4);
        var first = it.member();
        first.poll(PATIENCE);
        first.commit(offset -> List.of(RELEASE, ACCEPT, REJECT, RELEASE).get((int) offset));
        it.see("held", first.poll(PATIENCE));
        it.mark();
        killBroker2(args);
        var other = it.member();
        it.see("from the new leader", other.poll(PATIENCE));
        it.see("within the lock", it.seconds() < 30);
        it.see("first holder's accept", first.commit(offset -> ACCEPT));
        it.see("accept", other.commit(offset -> ACCEPT));
    }

    private static void killBroker2(String[] args) throws IOException {
        if (args.length > 0) {
            ProcessHandle.of(Long.parseLong(args[0])).orElseThrow().destroyForcibly();
            return;
        }
        var faults = URI.create(System.getenv("TRIAL_CONTROL") + "/faults").toURL();
        var post = (HttpURLConnection) faults.openConnection(Proxy.NO_PROXY);
        post.setRequestProperty("Content-Type", "application/json");
        post.setDoOutput(true);
        post.getOutputStream().write("{\"kill\": \"broker 2\"}".getBytes(StandardCharsets.UTF_8));
        post.getInputStream().close();
    }

    private static void start(String name, Script script) throws InterruptedException {
        var thread = new Thread(() -> {
            try {
                var experiment = new Experiment(name);
                script.run(experiment);
                experiment.see("offsets", experiment.offsets());
                experiment.close();
            } catch (Exception error) {
                System.err.println("the experiment " + name + " failed");
                error.printStackTrace();
                System.exit(1);
            }
        });
        THREADS.add(thread);
        thread.start();
        // A burst of first requests would distort the timers.
        Thread.sleep(2_000);
    }

    private static void await() throws InterruptedException {
        for (Thread thread : THREADS) {
            thread.join();
        }
    }
}
