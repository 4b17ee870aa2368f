package rimrock.mesos;

import java.net.URI;
import java.util.Objects;

final class Probe {
  public static void main(String[] args) throws Exception {
    if (args[0].equals("post")) {
      Endpoint.ofMaster(args[1], Access.toAgent()).subscribe(new byte[1]);
    } else {
      String proxy = new Proxies(System.getenv()).choose(URI.create(args[1]));
      System.out.println(Objects.toString(proxy, ""));
    }
  }
}
