package rimrock.mesos;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** The URL of a scheduler or executor API. Adds credentials, and follows redirects. */
final class Endpoint {
  static final long TIMEOUT_MS = 30_000;
  private static final String SCHEDULER_PATH = "/api/v1/scheduler";
  private static final String STREAM_ID = "Mesos-Stream-Id";
  private static final String PROTOBUF = "application/x-protobuf";
  /** build.mjs fills in the version. Cloudflare's browser check rejects some default agents. */
  private static final String USER_AGENT = "rimrock-java/@VERSION@";
  private static final int REDIRECTS_MAX = 5;
  private static final String NOT_THE_API = "The response is not from the Mesos API.";
  /** The response to this many fits into the text that a Body reads. */
  private static final int BATCH_CALLS_MAX = 250;
  /** From Java 26 on, a request's timeout also covers the response body (JDK-8208693). */
  private static final boolean TIMEOUT_ENDS_STREAMS = Runtime.version().feature() >= 26;

  final URI url;
  private final Access access;
  private final Proxies proxies;
  private final HttpClient client;
  private volatile boolean hasSubscribed;

  /** Throws IllegalArgumentException for an invalid address or setting. */
  static Endpoint ofMaster(String master, Access access) {
    URI url = URI.create(baseUrl(master) + SCHEDULER_PATH);
    Proxies proxies = new Proxies(System.getenv());
    proxies.select(url); // Reports an invalid setting now.
    HttpClient.Builder client = HttpClient.newBuilder().proxy(proxies);
    String caFile = Access.variable("RIMROCK_CA");
    if (caFile != null) client.sslContext(Trust.including(caFile));
    return new Endpoint(url, access, proxies, client);
  }

  static Endpoint ofAgent(String hostAndPort) {
    URI url = URI.create("http://" + hostAndPort + "/api/v1/executor");
    // The agent is on this machine, so the JVM's proxy settings do not apply.
    HttpClient.Builder client = HttpClient.newBuilder().proxy(HttpClient.Builder.NO_PROXY);
    return new Endpoint(url, Access.toAgent(), new Proxies(Map.of()), client);
  }

  private Endpoint(URI url, Access access, Proxies proxies, HttpClient.Builder builder) {
    this.url = url;
    this.access = access;
    this.proxies = proxies;
    // HTTP/1.1 gives the stream its own connection, so a stalled one is never used again.
    client = builder.version(HttpClient.Version.HTTP_1_1).build();
  }

  /** Also accepts "mesos://" and "master@" in front, which frameworks pass on from their users. */
  private static String baseUrl(String master) {
    String text = master.trim().replaceFirst("^mesos://", "").replaceFirst("^master@", "");
    String forms = "use HOST:PORT, HOST:PORT/PATH, or an http or https URL";
    if (text.startsWith("zk://")) {
      throw new IllegalArgumentException(
          "Rimrock does not use ZooKeeper, so the master cannot be a zk:// address: " + forms);
    }
    if (text.contains("@")) {
      throw new IllegalArgumentException(
          "the master's address must not contain credentials: set RIMROCK_TOKEN");
    }
    if (text.replaceFirst("^\\w+://", "").matches("[^/]*_.*")) {
      throw new IllegalArgumentException(
          "Java's HTTP client does not accept an underscore in the host name of '" + master
              + "': use another name or the IP address");
    }
    String invalid = "'" + master + "' is not a master's address: " + forms;
    try {
      boolean hasScheme = text.contains("://");
      URI url = new URI(hasScheme ? text : "http://" + text).parseServerAuthority();
      if (!isHttp(url) || (!hasScheme && url.getPort() < 0)) {
        throw new IllegalArgumentException(invalid);
      }
      return url.getScheme() + "://" + url.getRawAuthority()
          + url.getRawPath().replaceFirst("/+$", "");
    } catch (URISyntaxException error) {
      throw new IllegalArgumentException(invalid, error);
    }
  }

  /** Returns a 2xx response with its body unread. Its URL is the leader's, for later calls. */
  HttpResponse<Body> subscribe(byte[] call) throws Failure, InterruptedException {
    HttpResponse<Body> stream = post(url, Map.of("Content-Type", PROTOBUF), call);
    hasSubscribed = true;
    return stream;
  }

  /** Sends a call that belongs to the stream that {@link #subscribe} returned. */
  void call(HttpResponse<Body> stream, byte[] call) throws Failure, InterruptedException {
    HttpResponse<Body> response = post(stream.uri(), headersOf(stream), call);
    // The status is not enough: Mesos accepts UPDATE_FRAMEWORK with 200, as a sign-in page would.
    if (!response.body().text().isEmpty() && !hasType(response, PROTOBUF)) {
      throw intercepted(response.uri(), response.statusCode(), NOT_THE_API);
    }
  }

  /** A Rimrock master announces that it takes batches. Mesos and agents do not. */
  static int batchCallsMax(HttpResponse<Body> stream) {
    String most = stream.headers().firstValue("Rimrock-Batch-Calls").orElse("");
    return most.matches("[1-9]\\d{0,8}") ? Math.min(Integer.parseInt(most), BATCH_CALLS_MAX) : 1;
  }

  /** Sends several calls in one request. Returns whether the master accepted all of them. */
  boolean batch(HttpResponse<Body> stream, List<byte[]> calls) throws InterruptedException {
    ByteArrayOutputStream records = new ByteArrayOutputStream();
    for (byte[] call : calls) {
      records.writeBytes((call.length + "\n").getBytes(US_ASCII));
      records.writeBytes(call);
    }
    Map<String, String> headers = headersOf(stream);
    headers.put("Content-Type", "application/recordio");
    headers.put("Message-Content-Type", PROTOBUF);
    String accepted = String.join(",", Collections.nCopies(calls.size(), "{\"status\":202}"));
    try {
      String response = post(stream.uri(), headers, records.toByteArray()).body().text();
      return response.equals("[" + accepted + "]");
    } catch (Failure failure) {
      return false;
    }
  }

  private static Map<String, String> headersOf(HttpResponse<Body> stream) {
    Map<String, String> headers = new HashMap<>(Map.of("Content-Type", PROTOBUF));
    stream.headers().firstValue(STREAM_ID).ifPresent(id -> headers.put(STREAM_ID, id));
    return headers;
  }

  private HttpResponse<Body> post(URI first, Map<String, String> headers, byte[] call)
      throws Failure, InterruptedException {
    URI target = first;
    for (int redirects = 0; redirects <= REDIRECTS_MAX; ) {
      HttpResponse<Body> response = send(target, headers, call);
      int status = response.statusCode();
      boolean isForeign = isForeign(response, first);
      if (status / 100 == 2 && !isForeign) return response;
      String text = response.body().text();
      String location = response.headers().firstValue("Location").orElse(null);
      String blocked = explainBlock(response, text);
      if (blocked != null) {
        Failure failure = Failure.of(target, status, blocked);
        throw hasSubscribed ? Failure.temporary(failure.getMessage()) : failure;
      } else if (status / 100 == 3 && location != null) {
        target = redirect(target, status, location);
        redirects++;
      } else if (isForeign || status / 100 == 3) {
        throw intercepted(target, status, NOT_THE_API);
      } else if (status == 429) {
        // The server has not processed the call, so any call can be repeated.
        String seconds = response.headers().firstValue("Retry-After").orElse("");
        Thread.sleep(1_000L * (seconds.matches("[1-9]\\d{0,3}") ? Integer.parseInt(seconds) : 1));
      } else if (status == 401 && !isOwnOrigin(target)) {
        String hint = "Credentials are not sent after a redirect. Use its target as the master.";
        throw Failure.of(target, status, hint);
      } else {
        throw Failure.of(target, status, text);
      }
    }
    throw Failure.temporary(
        "too many redirects from " + Failure.describe(first) + ": no master is the leader");
  }

  /** The setting to change if one of Cloudflare's checks stopped the request, or else null. */
  private static String explainBlock(HttpResponse<Body> response, String text) {
    if (response.headers().firstValue("cf-mitigated").isPresent()) {
      return "Cloudflare responded with a challenge that only a browser can pass. Turn off the"
          + " zone's Bot Fight Mode and Under Attack mode, and exempt this hostname from rules that"
          + " challenge.";
    }
    if (response.statusCode() != 403 || !text.startsWith("error code: 1010")) return null;
    return "Cloudflare rejected this client's User-Agent (error 1010). Turn off Browser Integrity"
        + " Check for this hostname.";
  }

  /** Whether a proxy or a sign-in page responded in place of the master. */
  private static boolean isForeign(HttpResponse<Body> response, URI first) {
    if (response.headers().firstValue(STREAM_ID).isPresent()) return false;
    URI from = response.uri();
    if (!from.equals(first) && !from.getPath().endsWith(SCHEDULER_PATH)) return true;
    // A proxy's limits and outages mean the same as the master's. 202 has no body to judge by.
    int status = response.statusCode();
    if (status == 202 || status == 413 || status == 429 || status >= 500) return false;
    return hasType(response, "text/html");
  }

  private static boolean hasType(HttpResponse<Body> response, String type) {
    return response.headers().firstValue("Content-Type").orElse("").startsWith(type);
  }

  /** Before the first subscription, a refusal means that a setting is wrong, and is final. */
  private Failure intercepted(URI from, int status, String what) {
    String hint = "set RIMROCK_HEADERS to the headers that your access proxy requires.";
    Failure failure = Failure.of(from, status, what + " If that is a sign-in page, " + hint);
    return hasSubscribed || status / 100 == 2 ? Failure.temporary(failure.getMessage()) : failure;
  }

  private URI redirect(URI from, int status, String location) throws Failure {
    // The query of a sign-in page may contain a token.
    String page = location.replaceFirst("\\?.*", "");
    try {
      URI target = from.resolve(new URI(location));
      boolean losesTls = from.getScheme().equals("https") && !"https".equals(target.getScheme());
      if ((status == 307 || status == 308) && isHttp(target) && !losesTls) return target;
    } catch (URISyntaxException error) {
      page = "an invalid URL";
    }
    throw intercepted(from, status, "The request was redirected to " + page + ".");
  }

  private HttpResponse<Body> send(URI target, Map<String, String> headers, byte[] call)
      throws Failure, InterruptedException {
    HttpRequest.Builder request =
        HttpRequest.newBuilder(target)
            .header("Accept", PROTOBUF)
            .header("User-Agent", USER_AGENT)
            .POST(HttpRequest.BodyPublishers.ofByteArray(call));
    if (isOwnOrigin(target)) access.headers().forEach(request::setHeader);
    headers.forEach(request::setHeader);
    Body body = new Body(target);
    try {
      proxies.headers(target).forEach(request::setHeader);
      if (TIMEOUT_ENDS_STREAMS) return awaitHead(request.build(), body);
      return client.send(request.timeout(Duration.ofMillis(TIMEOUT_MS)).build(), head -> body);
    } catch (IOException | IllegalArgumentException error) {
      throw Failure.of(target, error);
    } catch (InterruptedException error) {
      // Before Java 16, an interrupted request goes on.
      body.close(Failure.temporary("the request was canceled"));
      throw error;
    }
  }

  /** Limits only the time until the response headers arrive. */
  private HttpResponse<Body> awaitHead(HttpRequest request, Body body)
      throws IOException, InterruptedException {
    Future<HttpResponse<Body>> response = client.sendAsync(request, head -> body);
    try {
      return response.get(TIMEOUT_MS, TimeUnit.MILLISECONDS);
    } catch (ExecutionException error) {
      if (error.getCause() instanceof IOException) throw (IOException) error.getCause();
      throw new IOException(error.getCause());
    } catch (TimeoutException error) {
      body.close(Failure.temporary("the request timed out"));
      throw new HttpTimeoutException("request timed out");
    } finally {
      if (!response.isDone()) response.cancel(true);
    }
  }

  private boolean isOwnOrigin(URI target) {
    return url.getScheme().equals(target.getScheme())
        && url.getHost().equalsIgnoreCase(target.getHost())
        && port(url) == port(target);
  }

  private static int port(URI url) {
    if (url.getPort() >= 0) return url.getPort();
    return url.getScheme().equals("https") ? 443 : 80;
  }

  private static boolean isHttp(URI url) {
    return Objects.toString(url.getScheme()).matches("https?")
        && url.getHost() != null
        && url.getPort() <= 65_535;
  }
}
