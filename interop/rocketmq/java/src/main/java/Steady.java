import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** A producer with default settings that starts a synchronous send every 50 ms, however long the others take. */
public class Steady {
    private static DefaultMQProducer producer;
    private static ScheduledExecutorService clock;
    private static ExecutorService senders;
    private static int succeeded, failed, streak;
    private static long lastSuccess, longestGap;

    /** Starts a new producer, which fetches its route now and then every 30 s. */
    public static void start(String[] args) throws Exception {
        producer = new DefaultMQProducer("shop");
        producer.start();
        senders = Executors.newCachedThreadPool();
        clock = Executors.newSingleThreadScheduledExecutor();
        reset(args);
        clock.scheduleAtFixedRate(() -> senders.execute(Steady::send), 0, 50, TimeUnit.MILLISECONDS);
    }

    private static void send() {
        try {
            count(producer.send(new Message("orders", new byte[100])).getSendStatus() == SendStatus.SEND_OK);
        } catch (Exception e) {
            count(false);
        }
    }

    private static synchronized void count(boolean success) {
        if (!success) {
            failed++;
            streak = 0;
            return;
        }
        long now = System.nanoTime();
        longestGap = Math.max(longestGap, now - lastSuccess);
        lastSuccess = now;
        succeeded++;
        streak++;
    }

    public static synchronized void reset(String[] args) {
        succeeded = failed = streak = 0;
        longestGap = 0;
        lastSuccess = System.nanoTime();
    }

    /** Prints how many sends have succeeded since the last failure or reset. */
    public static synchronized void streak(String[] args) {
        System.out.print(streak);
    }

    /** Prints the sends that succeeded, those that failed, and the longest time without a success in ms. */
    public static void stop(String[] args) throws Exception {
        clock.shutdown();
        clock.awaitTermination(1, TimeUnit.MINUTES);
        senders.shutdown();
        senders.awaitTermination(1, TimeUnit.MINUTES);
        producer.shutdown();
        System.out.print(succeeded + " " + failed + " " + longestGap / 1_000_000);
    }
}
