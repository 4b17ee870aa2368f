package rimrock.mesos;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.SocketAddress;
import java.net.URI;
import java.net.URLDecoder;
import java.net.UnknownHostException;
import java.util.Base64;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Chooses a URL's proxy as the rimrock command does, unless the JVM has its own proxy settings.
 * test/compat/outward/cases.json has the rules.
 */
final class Proxies extends ProxySelector {
  private static final String LOOPBACK = "(.*\\.)?localhost|127(\\.\\d+){3}|::1";
  private static final String BYTE = "(25[0-5]|2[0-4]\\d|1?\\d?\\d)";
  /** A bare IPv6 address has several colons, and no port. */
  private static final Pattern WITH_PORT = Pattern.compile("([^:]+|.*[\\]/].*):(\\d+)");
  private static final Pattern PROXY =
      Pattern.compile("http://(?:(.*)@)?(\\[.*\\]|[^:/@]+)(?::(\\d{1,5}))?/?");

  private final Map<String, String> variables;

  Proxies(Map<String, String> variables) {
    this.variables = variables;
  }

  /** The proxy's URL, including its password, or null if the variables name none for this URL. */
  String choose(URI url) {
    String named = variable(url.getScheme() + "_proxy");
    if (named.isEmpty()) named = variable("all_proxy");
    String host = plain(url.getHost());
    if (named.isEmpty() || host.matches(LOOPBACK)) return null;
    int port = url.getPort() >= 0 ? url.getPort() : url.getScheme().equals("https") ? 443 : 80;
    for (String entry : variable("no_proxy").split("[,\\s]+")) {
      Matcher parts = WITH_PORT.matcher(entry);
      boolean hasPort = parts.matches();
      if (entry.isEmpty() || (hasPort && !parts.group(2).equals("" + port))) continue;
      if (matches(host, plain(hasPort ? parts.group(1) : entry))) return null;
    }
    return named.contains("://") ? named : "http://" + named;
  }

  /** Throws IllegalArgumentException for a proxy that Java cannot use. */
  @Override
  public List<Proxy> select(URI url) {
    Matcher proxy = fromVariables(url);
    if (proxy == null) return ofJvm(url);
    int port = proxy.group(3) == null ? 80 : Integer.parseInt(proxy.group(3));
    SocketAddress address = InetSocketAddress.createUnresolved(proxy.group(2), port);
    return List.of(new Proxy(Proxy.Type.HTTP, address));
  }

  @Override
  public void connectFailed(URI url, SocketAddress proxy, IOException error) {}

  /** The header with the proxy's login, if it has one. */
  Map<String, String> headers(URI url) {
    Matcher proxy = fromVariables(url);
    if (proxy == null || proxy.group(1) == null) return Map.of();
    String escaped = proxy.group(1).replaceAll("%(?!\\p{XDigit}{2})", "%25").replace("+", "%2B");
    byte[] login = URLDecoder.decode(escaped, UTF_8).getBytes(UTF_8);
    return Map.of("Proxy-Authorization", "Basic " + Base64.getEncoder().encodeToString(login));
  }

  private Matcher fromVariables(URI url) {
    boolean hasProperty = System.getProperty(url.getScheme() + ".proxyHost") != null;
    String named = hasProperty || !ofJvm(url).contains(Proxy.NO_PROXY) ? null : choose(url);
    if (named == null) return null;
    Matcher proxy = PROXY.matcher(named);
    if (proxy.matches()) return proxy;
    // The message leaves the URL out, because it may contain a password.
    throw new IllegalArgumentException(
        url.getScheme().toUpperCase(Locale.ROOT) + "_PROXY or ALL_PROXY is not an http:// URL;"
            + " use http://[USER:PASSWORD@]HOST:PORT, or add the master to NO_PROXY");
  }

  private static List<Proxy> ofJvm(URI url) {
    return getDefault() == null ? List.of(Proxy.NO_PROXY) : getDefault().select(url);
  }

  private String variable(String name) {
    String value = variables.getOrDefault(name, "").trim();
    if (!value.isEmpty()) return value;
    return variables.getOrDefault(name.toUpperCase(Locale.ROOT), "").trim();
  }

  private static String plain(String host) {
    return host.toLowerCase(Locale.ROOT).replaceAll("[\\[\\]]|\\.$", "");
  }

  private static boolean matches(String host, String pattern) {
    if (pattern.startsWith("*")) return host.endsWith(pattern.substring(1));
    String[] parts = pattern.split("/", 2);
    String network = bits(parts[0]);
    if (network.isEmpty()) return ("." + host).endsWith("." + pattern.replaceFirst("^\\.", ""));
    if (parts.length > 1 && !parts[1].matches("\\d{1,3}")) return false;
    int length = parts.length > 1 ? Integer.parseInt(parts[1]) : network.length();
    String own = bits(host);
    return own.length() == network.length() && own.regionMatches(0, network, 0, length);
  }

  /** Binary digits, or "" for anything but an IP address. Never asks a name server. */
  private static String bits(String text) {
    boolean isV6 = text.contains(":");
    if (!isV6 && !text.matches(BYTE + "(\\." + BYTE + "){3}")) return "";
    try {
      byte[] bytes = InetAddress.getByName(isV6 ? "[" + text + "]" : text).getAddress();
      return new BigInteger(1, bytes).setBit(8 * bytes.length).toString(2).substring(1);
    } catch (UnknownHostException error) {
      return "";
    }
  }
}
