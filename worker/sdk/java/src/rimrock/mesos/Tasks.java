package rimrock.mesos;

import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.mesos.Protos.Offer;
import org.apache.mesos.Protos.TaskID;
import org.apache.mesos.Protos.TaskInfo;
import org.apache.mesos.Protos.TaskState;
import org.apache.mesos.Protos.TaskStatus;
import org.apache.mesos.scheduler.Protos.Call;

/**
 * The tasks that the framework believes to be alive. After a reconnection the driver asks the
 * master about them, which libmesos leaves to the framework. Many frameworks never ask, and would
 * wait forever for a task whose launch or loss fell into the gap.
 */
final class Tasks {
  private static final Set<TaskState> ALIVE =
      EnumSet.of(
          TaskState.TASK_STAGING,
          TaskState.TASK_STARTING,
          TaskState.TASK_RUNNING,
          TaskState.TASK_KILLING,
          TaskState.TASK_UNREACHABLE);
  /** An agent reports these, and repeats the update until it is acknowledged. */
  private static final Set<TaskState> EXITED =
      EnumSet.of(TaskState.TASK_FINISHED, TaskState.TASK_FAILED, TaskState.TASK_KILLED);

  private final Map<TaskID, TaskStatus> alive = new HashMap<>();
  /** The tasks that the driver has asked about, without a response so far. */
  private final Set<TaskID> asked = new HashSet<>();
  /** Those of the tasks above that the framework has asked about, without a response so far. */
  private final Set<TaskID> wanted = new HashSet<>();
  /** All tasks that the driver has asked about on this stream. It may have asked repeatedly. */
  private final Set<TaskID> doubted = new HashSet<>();
  /** New tasks with the ID of one of those, until their first update. */
  private final Set<TaskID> reused = new HashSet<>();
  /** Terminal states reported by reconciliation. A repeated RECONCILE repeats them. */
  private final Map<TaskID, TaskState> lost = new HashMap<>();

  /** The tasks that a call launches, as TASK_STAGING. */
  static List<TaskStatus> launchedBy(Call call) {
    List<TaskInfo> tasks = new ArrayList<>();
    for (Offer.Operation operation : call.getAccept().getOperationsList()) {
      tasks.addAll(operation.getLaunch().getTaskInfosList());
      tasks.addAll(operation.getLaunchGroup().getTaskGroup().getTasksList());
    }
    List<TaskStatus> statuses = new ArrayList<>();
    for (TaskInfo task : tasks) {
      statuses.add(
          TaskStatus.newBuilder()
              .setTaskId(task.getTaskId())
              .setSlaveId(task.getSlaveId())
              .setState(TaskState.TASK_STAGING)
              .build());
    }
    return statuses;
  }

  void sending(Call call) {
    // The master responds to the kill of an unknown task as it does to RECONCILE.
    if (call.hasKill()) lost.remove(call.getKill().getTaskId());
    for (TaskStatus status : launchedBy(call)) {
      TaskID id = status.getTaskId();
      if (alive.putIfAbsent(id, status) != null || !doubted.contains(id)) continue;
      asked.remove(id);
      reused.add(id);
    }
  }

  /** Records an update, and returns whether the framework needs it. */
  boolean updated(TaskStatus status) {
    TaskID id = status.getTaskId();
    TaskStatus before = alive.get(id);
    boolean isResponse =
        status.getReason() == TaskStatus.Reason.REASON_RECONCILIATION && !status.hasUuid();
    if (isResponse && lost.get(id) == status.getState()) return false;
    lost.remove(id);
    if (isResponse && wanted.remove(id)) {
      asked.remove(id);
    } else if (isResponse && reused.contains(id) && !ALIVE.contains(status.getState())) {
      // The question was sent before the launch, so this is about the earlier task.
      return false;
    } else if (isResponse && asked.contains(id)) {
      // The framework knows how the task ended. Responses to repeated questions may still follow.
      if (before == null) return false;
      // Wait for the real update: only that has the data, which may be the task's result.
      if (EXITED.contains(status.getState())) return false;
      asked.remove(id);
      if (before.getState() == status.getState()) return false;
      if (!ALIVE.contains(status.getState())) lost.put(id, status.getState());
    }
    if (!isResponse) reused.remove(id);
    if (ALIVE.contains(status.getState())) alive.put(id, status.toBuilder().clearData().build());
    else alive.remove(id);
    return true;
  }

  /** Starts asking about every task. */
  void doubtAll() {
    asked.clear();
    asked.addAll(alive.keySet());
    wanted.retainAll(asked);
    doubted.clear();
    doubted.addAll(asked);
    reused.clear();
    lost.clear();
  }

  /**
   * The framework asks too. The master may respond only once, so that must be passed on. It may
   * also not respond yet, so the driver keeps asking.
   */
  void askedByFramework(TaskID id) {
    lost.remove(id);
    if (alive.containsKey(id) || asked.contains(id)) wanted.add(id);
  }

  /** The calls that ask about the tasks without a response. */
  List<Call> questions() {
    List<Call.Reconcile.Task> tasks = new ArrayList<>();
    for (TaskID id : asked) {
      if (alive.containsKey(id)) tasks.add(question(alive.get(id)));
    }
    List<Call> calls = new ArrayList<>();
    for (int from = 0; from < tasks.size(); from += 1_000) {
      calls.add(reconcile(tasks.subList(from, Math.min(tasks.size(), from + 1_000))));
    }
    return calls;
  }

  static Call.Reconcile.Task question(TaskStatus status) {
    Call.Reconcile.Task.Builder task =
        Call.Reconcile.Task.newBuilder().setTaskId(status.getTaskId());
    if (status.hasSlaveId()) task.setSlaveId(status.getSlaveId());
    return task.build();
  }

  static Call reconcile(List<Call.Reconcile.Task> tasks) {
    return Call.newBuilder()
        .setType(Call.Type.RECONCILE)
        .setReconcile(Call.Reconcile.newBuilder().addAllTasks(tasks))
        .build();
  }
}
