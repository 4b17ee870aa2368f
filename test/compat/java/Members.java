import java.lang.reflect.Member;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;

/** Prints everything that a program compiled against the replaced classes can refer to. */
public final class Members {
  public static void main(String[] args) throws Exception {
    String names =
        "MesosSchedulerDriver MesosExecutorDriver MesosNativeLibrary MesosNativeLibrary$Version "
            + "v1.scheduler.V0Mesos v1.scheduler.V1Mesos Log Log$Position Log$Entry Log$Reader "
            + "Log$Writer Log$OperationFailedException Log$WriterFailedException";
    for (String name : names.split(" ")) {
      ClassLoader loader = Members.class.getClassLoader();
      Class<?> type = Class.forName("org.apache.mesos." + name, false, loader);
      List<Member> members = new ArrayList<>(List.of(type.getDeclaredConstructors()));
      members.addAll(List.of(type.getDeclaredMethods()));
      members.addAll(List.of(type.getDeclaredFields()));
      for (Member member : members) {
        boolean isVisible = (member.getModifiers() & (Modifier.PUBLIC | Modifier.PROTECTED)) != 0;
        // Object has finalize(), so a subclass can still call it.
        if (!isVisible || member.getName().equals("finalize")) continue;
        // The log's native initializers have no counterpart, and Object has hashCode().
        if (name.startsWith("Log") && member.getName().matches("initialize|hashCode")) continue;
        System.out.println(member.toString().replaceAll("native |synchronized ", ""));
      }
    }
  }
}
