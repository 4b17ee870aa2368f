package rimrock.mesos;

import com.google.protobuf.InvalidProtocolBufferException;
import org.apache.mesos.v1.Protos.Credential;
import org.apache.mesos.v1.Protos.FrameworkID;
import org.apache.mesos.v1.Protos.FrameworkInfo;
import org.apache.mesos.v1.scheduler.Mesos;
import org.apache.mesos.v1.scheduler.Protos.Call;
import org.apache.mesos.v1.scheduler.Protos.Event;
import org.apache.mesos.v1.scheduler.Scheduler;

/**
 * The connection of a V1Mesos. Its scheduler subscribes, acknowledges and reconciles by itself.
 * HTTP needs no connection beforehand, so {@code connected} means "send SUBSCRIBE now".
 */
public final class V1Session extends Connection<Call> {
  private static final long BACK_OFF_MS_MAX = 10_000;
  private static final String RECONNECT = "the scheduler asked for a new connection";

  private final Mesos api;
  private final Scheduler scheduler;
  private final Callbacks callbacks = new Callbacks(error -> reconnect());
  /** True from {@code connected} until the scheduler sends SUBSCRIBE. */
  private boolean isAwaitingSubscribe;
  private Call subscribe;
  private volatile FrameworkID assignedId;

  /** The credential is null if it comes from the environment. */
  public V1Session(Mesos api, Scheduler scheduler, String master, Credential credential) {
    super(Endpoint.ofMaster(master, accessOf(credential)), BACK_OFF_MS_MAX);
    this.api = api;
    this.scheduler = scheduler;
  }

  private static Access accessOf(Credential credential) {
    if (credential == null) return Access.toMaster(null, null);
    return Access.toMaster(credential.getPrincipal(), credential.getSecret());
  }

  public void start() {
    open();
  }

  /** As in libmesos, a call that does not fit the state of the connection is dropped. */
  public synchronized void send(Call call) {
    if (call.getType() == Call.Type.SUBSCRIBE) {
      // Schedulers repeat this call on a timer until SUBSCRIBED arrives.
      if (!isAwaitingSubscribe) return;
      isAwaitingSubscribe = false;
      subscribe = call;
      notifyAll();
    } else if (isSubscribed()) {
      enqueue(call);
    } else {
      Threads.LOG.warning("Dropped " + call.getType() + ": the scheduler is not subscribed");
    }
  }

  /** Subscribes as the v0 driver does, which fills in the user and keeps its assigned ID. */
  public void subscribeAs(FrameworkInfo framework) {
    Call.Builder call = Call.newBuilder().setType(Call.Type.SUBSCRIBE);
    FrameworkInfo.Builder info = call.getSubscribeBuilder().getFrameworkInfoBuilder();
    info.mergeFrom(framework);
    if (info.getUser().isEmpty()) info.setUser(System.getProperty("user.name"));
    if (assignedId != null) info.setId(assignedId);
    if (info.getId().getValue().isEmpty()) info.clearId();
    else call.setFrameworkId(info.getId());
    send(call.build());
  }

  public synchronized void reconnect() {
    disconnect(Failure.temporary(RECONNECT));
    // Before SUBSCRIBE there is no stream to end, but the scheduler still expects the callbacks.
    isAwaitingSubscribe = false;
    notifyAll();
  }

  @Override
  byte[] subscribeCall() throws Failure, InterruptedException {
    subscribe = null;
    isAwaitingSubscribe = true;
    callbacks.execute(() -> scheduler.connected(api));
    while (isAwaitingSubscribe) wait();
    if (subscribe == null) throw Failure.temporary(RECONNECT);
    Call.Builder call = subscribe.toBuilder();
    if (call.hasSubscribe()) {
      FrameworkInfo.Builder info = call.getSubscribeBuilder().getFrameworkInfoBuilder();
      if (info.getFailoverTimeout() == 0) info.setFailoverTimeout(Registration.FAILOVER_SECONDS);
    }
    return call.build().toByteArray();
  }

  @Override
  byte[] encode(Call call) {
    return call.toByteArray();
  }

  @Override
  boolean isBatchable(Call call) {
    return call.getType() == Call.Type.ACKNOWLEDGE || call.getType() == Call.Type.DECLINE;
  }

  @Override
  void received(byte[] bytes) throws InvalidProtocolBufferException {
    Event event = Event.parseFrom(bytes);
    if (event.hasSubscribed()) {
      assignedId = event.getSubscribed().getFrameworkId();
      subscribed(event.getSubscribed().getHeartbeatIntervalSeconds());
    }
    callbacks.execute(() -> scheduler.received(api, event));
  }

  @Override
  void rejected(Call call, Failure why) {
    error(why);
  }

  @Override
  void lost(Loss loss) {
    queue.clear();
    if (loss.why.kind != Failure.Kind.TEMPORARY) error(loss.why);
    callbacks.execute(() -> scheduler.disconnected(api));
  }

  private void error(Failure why) {
    Event.Error.Builder error = Event.Error.newBuilder().setMessage(why.getMessage());
    Event event = Event.newBuilder().setType(Event.Type.ERROR).setError(error).build();
    callbacks.execute(() -> scheduler.received(api, event));
  }
}
