package rimrock.mesos;

import com.google.protobuf.InvalidProtocolBufferException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import org.apache.mesos.Protos.Credential;
import org.apache.mesos.Protos.Filters;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.OfferID;
import org.apache.mesos.Protos.TaskState;
import org.apache.mesos.Protos.TaskStatus;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;
import org.apache.mesos.scheduler.Protos.Call;
import org.apache.mesos.scheduler.Protos.Event;

/**
 * Turns the master's events into a Scheduler's callbacks, and decides what becomes of calls when
 * the stream is lost. Except for SUBSCRIBE, the old messages have the v1 API's wire format.
 */
public final class SchedulerSession extends Connection<Call> implements Driver.Session {
  /** The arguments of MesosSchedulerDriver's constructors. */
  public static final class Settings {
    public Scheduler scheduler;
    public FrameworkInfo framework;
    public Collection<String> suppressedRoles;
    public String master;
    public boolean implicitAcknowledgements;
    /** Null if the credentials come from the environment. */
    public Credential credential;
  }

  private static final long BACK_OFF_MS_MAX = 10_000;
  private static final int ATTEMPTS_MAX = 10;

  private final Driver<?> driver;
  private final SchedulerDriver api;
  private final Scheduler scheduler;
  private final boolean implicitAcknowledgements;
  private final Registration registration;
  private final Tasks tasks = new Tasks();
  /** The offers that are neither used, declined nor rescinded. */
  private final Set<OfferID> offers = new LinkedHashSet<>();
  private int subscriptions;
  /** How many streams in a row have ended because a call failed. */
  private int failedAttempts;
  private boolean isAborted;

  public SchedulerSession(Driver<?> driver, SchedulerDriver api, Settings settings) {
    super(Endpoint.ofMaster(settings.master, accessOf(settings.credential)), BACK_OFF_MS_MAX);
    this.driver = driver;
    this.api = api;
    scheduler = settings.scheduler;
    implicitAcknowledgements = settings.implicitAcknowledgements;
    registration = new Registration(settings.framework, settings.suppressedRoles);
  }

  private static Access accessOf(Credential credential) {
    if (credential == null) return Access.toMaster(null, null);
    return Access.toMaster(credential.getPrincipal(), credential.getSecret());
  }

  @Override
  public void start() {
    open();
  }

  /**
   * libmesos deactivates the framework, for which the HTTP API has no call. Refusing all offers has
   * the same effect, and keeps the stream for a later {@code stop()}.
   */
  @Override
  public synchronized void abort() {
    isAborted = true;
    if (!isSubscribed()) close();
    enqueue(Call.newBuilder().setType(Call.Type.SUPPRESS).build());
    declineAll();
  }

  @Override
  public synchronized void stop(boolean failover) {
    if (subscriptions > 0) {
      if (!failover) enqueue(Call.newBuilder().setType(Call.Type.TEARDOWN).build());
      // A framework that fails over must not subscribe again: it could displace its successor.
      isAborted |= failover;
      if (!await(() -> queue.isEmpty() || (failover && !isSubscribed()), FLUSH_MS)) {
        Threads.LOG.warning("Stopping with " + queue.size() + " calls not sent to the master");
      }
    }
    close();
  }

  public synchronized void send(Call call) {
    offers.removeAll(Set.copyOf(call.getAccept().getOfferIdsList()));
    offers.removeAll(Set.copyOf(call.getDecline().getOfferIdsList()));
    tasks.sending(call);
    if (isSubscribed()) {
      enqueue(call);
    } else if (outlivesStream(call)) {
      // Frameworks repeat calls on a timer, so a long outage would fill the queue.
      queue.remove(call);
      enqueue(call);
    } else {
      drop(call);
    }
  }

  public void acknowledge(TaskStatus status) {
    // Updates that the master or the driver made up need no acknowledgement.
    if (status.getUuid().isEmpty() || !status.hasSlaveId()) return;
    Call.Acknowledge.Builder acknowledge =
        Call.Acknowledge.newBuilder()
            .setSlaveId(status.getSlaveId())
            .setTaskId(status.getTaskId())
            .setUuid(status.getUuid());
    send(Call.newBuilder().setType(Call.Type.ACKNOWLEDGE).setAcknowledge(acknowledge).build());
  }

  public synchronized void reconcile(Collection<TaskStatus> statuses) {
    List<Call.Reconcile.Task> questions = new ArrayList<>();
    for (TaskStatus status : statuses) {
      questions.add(Tasks.question(status));
      tasks.askedByFramework(status.getTaskId());
    }
    send(Tasks.reconcile(questions));
  }

  /**
   * libmesos drops every call while it is disconnected. Streams break more often behind proxies, so
   * calls that are safe to repeat, such as a kill, wait for the next stream instead.
   */
  private static boolean outlivesStream(Call call) {
    Call.Type type = call.getType();
    return type != Call.Type.ACCEPT && type != Call.Type.DECLINE && type != Call.Type.MESSAGE;
  }

  @Override
  byte[] subscribeCall() {
    return registration.subscribeCall();
  }

  @Override
  byte[] encode(Call call) {
    return registration.addressed(call).toByteArray();
  }

  /** These are most of a busy framework's calls, and each request takes a round trip. */
  @Override
  boolean isBatchable(Call call) {
    return call.getType() == Call.Type.ACKNOWLEDGE || call.getType() == Call.Type.DECLINE;
  }

  /** Gives up on a call that fails on one stream after another: it blocks all later calls. */
  @Override
  void unanswered(Call call, Failure why) {
    if (outlivesStream(call) && ++failedAttempts >= ATTEMPTS_MAX) rejected(queue.remove(), why);
    else super.unanswered(call, why);
  }

  @Override
  void delivered(Call call) {
    failedAttempts = 0;
    registration.apply(call);
    if (call.getType() == Call.Type.TEARDOWN) close();
  }

  @Override
  void rejected(Call call, Failure why) {
    failedAttempts = 0;
    Threads.LOG.warning("The master rejected " + call.getType() + ": " + why.getMessage());
    report(call, TaskState.TASK_ERROR, TaskStatus.Reason.REASON_TASK_INVALID, why.getMessage());
    if (Registration.isUpdate(call)) driver.fail(why.getMessage());
    if (call.getType() != Call.Type.ACCEPT) return;
    // The framework has given up these offers, but the master still holds them for it.
    Call.Decline.Builder decline =
        Call.Decline.newBuilder()
            .addAllOfferIds(call.getAccept().getOfferIdsList())
            .setFilters(call.getAccept().getFilters());
    enqueue(Call.newBuilder().setType(Call.Type.DECLINE).setDecline(decline).build());
  }

  @Override
  void lost(Loss loss) {
    if (loss.wasSubscribed && loss.why.kind == Failure.Kind.TEMPORARY) {
      driver.callback(() -> scheduler.disconnected(api));
    }
    List<Call> unsent = new ArrayList<>(queue);
    queue.clear();
    for (int index = 0; index < unsent.size(); index++) {
      Call call = unsent.get(index);
      if (outlivesStream(call)) queue.add(call);
      // The tasks of a launch in flight may be running. Reconciliation finds out.
      else if (index > 0 || !loss.wasInFlight) drop(call);
    }
    if (loss.why.kind != Failure.Kind.TEMPORARY) driver.fail(loss.why.getMessage());
    if (loss.why.kind != Failure.Kind.TEMPORARY || isAborted) close();
  }

  private void drop(Call call) {
    if (call.getType() == Call.Type.MESSAGE) {
      Threads.LOG.warning("Dropped a framework message, because the master is disconnected");
    }
    boolean knowsDropped = registration.has(FrameworkInfo.Capability.Type.PARTITION_AWARE);
    TaskState state = knowsDropped ? TaskState.TASK_DROPPED : TaskState.TASK_LOST;
    report(call, state, TaskStatus.Reason.REASON_MASTER_DISCONNECTED, "Master disconnected");
  }

  /** Reports the end of the tasks that a call did not launch. */
  private void report(Call call, TaskState state, TaskStatus.Reason reason, String message) {
    for (TaskStatus task : Tasks.launchedBy(call)) {
      update(
          task.toBuilder()
              .setState(state)
              .setSource(TaskStatus.Source.SOURCE_MASTER)
              .setReason(reason)
              .setMessage(message)
              .setTimestamp(System.currentTimeMillis() / 1e3)
              .build());
    }
  }

  @Override
  void received(byte[] bytes) throws Failure, InvalidProtocolBufferException {
    Event event = Event.parseFrom(bytes);
    switch (event.getType()) {
      case SUBSCRIBED:
        registered(event.getSubscribed());
        break;
      case OFFERS:
        offered(event.getOffers().getOffersList());
        break;
      case RESCIND:
        rescind(event.getRescind().getOfferId());
        break;
      case UPDATE:
        update(event.getUpdate().getStatus());
        break;
      case MESSAGE:
        Event.Message message = event.getMessage();
        byte[] data = message.getData().toByteArray();
        driver.callback(
            () ->
                scheduler.frameworkMessage(
                    api, message.getExecutorId(), message.getSlaveId(), data));
        break;
      case FAILURE:
        failed(event.getFailure());
        break;
      case ERROR:
        String text = event.getError().getMessage();
        // Other errors on an established stream, such as a full buffer, end only that stream.
        boolean isFinal =
            !isSubscribed() || text.matches("(?is).*(failed over|has been removed|torn down).*");
        throw new Failure(isFinal ? Failure.Kind.REJECTED : Failure.Kind.TEMPORARY, text);
      default:
        // Heartbeats, and events for which the Scheduler interface has no callback.
        break;
    }
  }

  private void registered(Event.Subscribed event) {
    registration.setId(event.getFrameworkId());
    subscribed(event.getHeartbeatIntervalSeconds());
    if (++subscriptions == 1) {
      Threads.LOG.info("Registered as framework " + event.getFrameworkId().getValue());
      driver.callback(
          () -> scheduler.registered(api, event.getFrameworkId(), event.getMasterInfo()));
      return;
    }
    driver.callback(() -> scheduler.reregistered(api, event.getMasterInfo()));
    // The offers of the previous stream are void, and frameworks that keep offers expect to hear.
    for (OfferID id : List.copyOf(offers)) rescind(id);
    tasks.doubtAll();
    ask(subscriptions, 0);
  }

  /** The master does not respond for tasks on agents that have yet to reconnect to it. */
  private synchronized void ask(int subscription, int attempt) {
    if (subscription != subscriptions || !isSubscribed()) return;
    List<Call> questions = tasks.questions();
    if (questions.isEmpty()) return;
    questions.forEach(this::enqueue);
    Threads.after(Threads.backOffMs(attempt + 6, 60_000), () -> ask(subscription, attempt + 1));
  }

  private void offered(List<Offer> list) {
    for (Offer offer : list) offers.add(offer.getId());
    if (isAborted) declineAll();
    // Frameworks sort and shuffle this list.
    List<Offer> mutable = new ArrayList<>(list);
    if (!mutable.isEmpty()) driver.callback(() -> scheduler.resourceOffers(api, mutable));
  }

  private void rescind(OfferID id) {
    offers.remove(id);
    driver.callback(() -> scheduler.offerRescinded(api, id));
  }

  private void declineAll() {
    if (offers.isEmpty()) return;
    Call.Decline.Builder decline =
        Call.Decline.newBuilder()
            .addAllOfferIds(offers)
            .setFilters(Filters.newBuilder().setRefuseSeconds(0));
    send(Call.newBuilder().setType(Call.Type.DECLINE).setDecline(decline).build());
  }

  private void update(TaskStatus status) {
    if (!tasks.updated(status)) return;
    driver.callback(
        () -> {
          scheduler.statusUpdate(api, status);
          if (implicitAcknowledgements) driver.whileRunning(session -> acknowledge(status));
        });
  }

  private void failed(Event.Failure failure) {
    if (failure.hasExecutorId()) {
      driver.callback(
          () ->
              scheduler.executorLost(
                  api, failure.getExecutorId(), failure.getSlaveId(), failure.getStatus()));
    } else {
      driver.callback(() -> scheduler.slaveLost(api, failure.getSlaveId()));
    }
  }
}
