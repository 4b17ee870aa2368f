import java.util.*;
import org.apache.mesos.MesosSchedulerDriver;
import org.apache.mesos.Protos.*;
import org.apache.mesos.Scheduler;
import org.apache.mesos.SchedulerDriver;

/** The contract's framework in Java. See programs.ts. */
public final class Framework implements Scheduler {
  static final Map<String, Double> TASK_SIZE = Map.of("cpus", 0.01, "mem", 8.0);
  static final Filters NO_DELAY = Filters.newBuilder().setRefuseSeconds(0).build();

  private final Deque<Integer> waiting = new ArrayDeque<>();
  private final Set<String> active = new HashSet<>();
  private final String file;
  private int launches;

  Framework(int count, String file) {
    this.file = file;
    for (int number = 0; number < count; number++) waiting.add(number);
  }

  public static void main(String[] args) {
    FrameworkInfo.Builder info = FrameworkInfo.newBuilder().setName("contract").setUser("");
    info.setRole(System.getenv().getOrDefault("ROLE", "*"));
    info.setCheckpoint(true).setFailoverTimeout(300);
    Framework framework = new Framework(Integer.parseInt(args[1]), args[2]);
    Status end = new MesosSchedulerDriver(framework, info.build(), args[0]).run();
    System.exit(end == Status.DRIVER_STOPPED ? 0 : 1);
  }

  public void resourceOffers(SchedulerDriver driver, List<Offer> offers) {
    for (Offer offer : offers) {
      List<TaskInfo> tasks = fill(offer);
      if (tasks.isEmpty()) driver.declineOffer(offer.getId(), NO_DELAY);
      else driver.launchTasks(List.of(offer.getId()), tasks, NO_DELAY);
    }
  }

  private List<TaskInfo> fill(Offer offer) {
    int count = waiting.size();
    TaskInfo.Builder task = TaskInfo.newBuilder().setSlaveId(offer.getSlaveId());
    for (var size : TASK_SIZE.entrySet()) {
      double sum = 0;
      for (Resource resource : offer.getResourcesList()) {
        if (resource.getName().equals(size.getKey())) sum += resource.getScalar().getValue();
      }
      count = Math.min(count, (int) (sum / size.getValue() + 1e-6));
      task.addResourcesBuilder()
          .setName(size.getKey())
          .setType(Value.Type.SCALAR)
          .setScalar(Value.Scalar.newBuilder().setValue(size.getValue()));
    }
    List<TaskInfo> tasks = new ArrayList<>();
    while (tasks.size() < count) {
      int number = waiting.remove();
      String id = number + "-" + launches++;
      active.add(id);
      task.setName(id).setTaskId(TaskID.newBuilder().setValue(id));
      task.setCommand(CommandInfo.newBuilder().setValue("echo " + number + " >> " + file));
      tasks.add(task.build());
    }
    return tasks;
  }

  public void statusUpdate(SchedulerDriver driver, TaskStatus status) {
    String id = status.getTaskId().getValue();
    int number = Integer.parseInt(id.split("-")[0]);
    String state = status.getState().name();
    if (state.equals("TASK_FINISHED")) {
      System.out.println("finished " + number);
      active.remove(id);
    } else if (state.matches("TASK_(LOST|DROPPED|UNKNOWN|GONE)")) {
      if (active.remove(id)) waiting.add(number);
    } else if (state.matches("TASK_(FAILED|KILLED|ERROR|GONE_BY_OPERATOR)")) {
      System.err.println(status);
      driver.abort();
    }
    if (waiting.isEmpty() && active.isEmpty()) driver.stop();
  }

  public void error(SchedulerDriver driver, String message) {
    System.err.println(message);
  }

  public void registered(SchedulerDriver driver, FrameworkID id, MasterInfo master) {}

  public void reregistered(SchedulerDriver driver, MasterInfo master) {}

  public void disconnected(SchedulerDriver driver) {}

  public void offerRescinded(SchedulerDriver driver, OfferID offer) {}

  public void frameworkMessage(SchedulerDriver driver, ExecutorID id, SlaveID agent, byte[] data) {}

  public void slaveLost(SchedulerDriver driver, SlaveID agent) {}

  public void executorLost(SchedulerDriver driver, ExecutorID id, SlaveID agent, int status) {}
}
