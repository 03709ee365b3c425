import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueByMachineRoom;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** Uses the topic orders on brokers that are named ROOM@NAME. */
public class Rooms {
    /** Sends the argument to each queue of each broker. */
    public static void send(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setSendMsgTimeout(60_000);
        producer.start();
        try {
            for (MessageQueue queue : producer.fetchPublishMessageQueues("orders")) {
                producer.send(new Message("orders", args[0].getBytes()), queue);
            }
        } finally {
            producer.shutdown();
        }
    }

    /** Consumes in the room args[0] until args[1] different messages have come, and prints them sorted. */
    public static void receive(String[] args) throws Exception {
        AllocateMessageQueueByMachineRoom byRoom = new AllocateMessageQueueByMachineRoom();
        byRoom.setConsumeridcs(Set.of(args[0]));
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing-" + args[0]);
        consumer.setAllocateMessageQueueStrategy(byRoom);
        consumer.subscribe("orders", "*");
        BlockingQueue<String> received = new LinkedBlockingQueue<>();
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> received.add(m.getBrokerName() + ":" + new String(m.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        try {
            Set<String> all = new TreeSet<>();
            while (all.size() < Integer.parseInt(args[1])) {
                all.add(Objects.requireNonNull(received.poll(1, TimeUnit.MINUTES), "no message came"));
            }
            System.out.print(String.join(" ", all));
        } finally {
            consumer.shutdown();
        }
    }
}
