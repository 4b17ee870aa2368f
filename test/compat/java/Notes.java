import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.Set;
import org.apache.mesos.Log;

/** Opens the log in the first argument, runs the others as commands, and prints each result. */
public final class Notes {
  private static Log log;
  private static Log.Writer writer;

  public static void main(String[] args) throws Exception {
    log = new Log(Integer.getInteger("quorum", 1), args[0], "unused:2181", 1, SECONDS, "/log");
    writer = new Log.Writer(log, 1, SECONDS, 1);
    for (int at = 1; at < args.length; at++) {
      try {
        System.out.println(run(args[0], args[at].split(" ", -1)));
      } catch (Log.OperationFailedException | Log.WriterFailedException error) {
        System.out.println(error.getClass().getSimpleName() + ": " + error.getMessage());
      }
    }
  }

  private static Object run(String folder, String[] words) throws Exception {
    Log.Reader reader = new Log.Reader(log);
    switch (words[0]) {
      case "append":
        return writer.append(words[1].getBytes(), 1, SECONDS);
      case "truncate":
        return writer.truncate(position(words[1]), 1, SECONDS);
      case "read":
        return read(position(words[1]), position(words[2]));
      case "all":
        return read(reader.beginning(), reader.catchup(1, SECONDS));
      case "displace":
        Log again = new Log(1, folder, Set.of());
        return new Log.Writer(again, 1, SECONDS, 1).append(words[1].getBytes(), 1, SECONDS);
      case "interrupt":
        Thread.currentThread().interrupt();
        return "interrupted";
      case "churn":
        // Each entry holds its own position, and the last five positions survive a truncation.
        for (; ; ) {
          long next = Long.parseLong(reader.ending().toString().split(" ")[1]) + 1;
          System.out.println(writer.append(("" + next).getBytes(), 1, SECONDS));
          if (next % 3 == 0) writer.truncate(new Log.Position(next - 5), 1, SECONDS);
        }
      case "sleep":
        Thread.sleep(Long.MAX_VALUE);
        return "";
      default:
        throw new IllegalArgumentException(words[0]);
    }
  }

  private static Log.Position position(String number) {
    return log.position(new Log.Position(Long.parseLong(number)).identity());
  }

  private static String read(Log.Position from, Log.Position to) throws Exception {
    StringBuilder text = new StringBuilder();
    for (Log.Entry entry : new Log.Reader(log).read(from, to, 1, SECONDS)) {
      text.append(entry.position.toString().split(" ")[1] + "=" + new String(entry.data) + ";");
    }
    return text.toString();
  }
}
