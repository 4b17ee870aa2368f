import java.util.concurrent.CountDownLatch;
import org.apache.mesos.v1.Protos.FrameworkInfo;
import org.apache.mesos.v1.scheduler.Mesos;
import org.apache.mesos.v1.scheduler.Protos.Call;
import org.apache.mesos.v1.scheduler.Protos.Event;
import org.apache.mesos.v1.scheduler.Scheduler;
import org.apache.mesos.v1.scheduler.V0Mesos;
import org.apache.mesos.v1.scheduler.V1Mesos;

/** Reconnects before and after it subscribes, and then removes its framework. */
public final class V1 implements Scheduler {
  private final CountDownLatch disconnections = new CountDownLatch(3);
  private final FrameworkInfo.Builder info =
      FrameworkInfo.newBuilder().setUser("root").setName("v1");
  private boolean isAdapter;

  public static void main(String[] args) throws InterruptedException {
    V1 scheduler = new V1();
    scheduler.isAdapter = args[1].equals("V0Mesos");
    if (scheduler.isAdapter) new V0Mesos(scheduler, scheduler.info.setUser("").build(), args[0]);
    else new V1Mesos(scheduler, args[0]);
    scheduler.disconnections.await();
  }

  @Override
  public void connected(Mesos mesos) {
    if (disconnections.getCount() == 0) return;
    if (disconnections.getCount() == 3) {
      mesos.reconnect();
      return;
    }
    Call.Builder call = call(Call.Type.SUBSCRIBE);
    // The adapter must remember the FrameworkInfo and the ID by itself.
    if (isAdapter) call.clearFrameworkId();
    else call.getSubscribeBuilder().setFrameworkInfo(info);
    mesos.send(call.build());
  }

  @Override
  public void disconnected(Mesos mesos) {
    System.out.println("disconnected");
    disconnections.countDown();
  }

  @Override
  public void received(Mesos mesos, Event event) {
    if (!event.hasSubscribed()) return;
    System.out.println("subscribed " + event.getSubscribed().getFrameworkId().getValue());
    if (info.hasId()) mesos.send(call(Call.Type.TEARDOWN).build());
    else mesos.reconnect();
    info.setId(event.getSubscribed().getFrameworkId());
  }

  private Call.Builder call(Call.Type type) {
    Call.Builder call = Call.newBuilder().setType(type);
    return info.hasId() ? call.setFrameworkId(info.getId()) : call;
  }
}
