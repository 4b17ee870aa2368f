package rimrock.mesos;

import java.net.URI;
import java.security.cert.CertificateException;
import java.util.Locale;

/** Why a request or an event stream failed. The message is for people. */
final class Failure extends Exception {
  private static final long serialVersionUID = 1;

  enum Kind {
    /** A new connection may help. The server may or may not have processed the request. */
    TEMPORARY,
    /** The server rejected the request, and would do so again. */
    REJECTED,
    /** The server rejected the credentials, or we rejected its certificate. */
    UNAUTHENTICATED,
  }

  final Kind kind;

  Failure(Kind kind, String message) {
    super(message);
    this.kind = kind;
  }

  static Failure temporary(String message) {
    return new Failure(Kind.TEMPORARY, message);
  }

  /** Omits the query: after a redirect to a sign-in page, it may contain a token. */
  static String describe(URI url) {
    return url.toString().replaceFirst("[?#].*", "");
  }

  /** For a request without a complete response. */
  static Failure of(URI url, Throwable error) {
    for (Throwable cause = error; cause != null; cause = cause.getCause()) {
      if (cause instanceof CertificateException) {
        return new Failure(
            Kind.UNAUTHENTICATED,
            "the certificate of " + describe(url) + " is not trusted (" + cause.getMessage()
                + "); for a private CA, set RIMROCK_CA to its PEM file");
      }
    }
    return temporary("the connection to " + describe(url) + " failed: " + error);
  }

  /** For an error response. */
  static Failure of(URI url, int status, String body) {
    String page = status >= 500 ? "the server is unavailable" : "a web page";
    String text = body.matches("(?is)\\s*<(!doctype|html).*") ? page : body;
    String message = text + " (HTTP " + status + " from " + describe(url) + ")";
    return new Failure(kindOf(status, body), message.trim());
  }

  /** The same rules as {@code codeOfStatus} in the TypeScript SDK. */
  private static Kind kindOf(int status, String body) {
    String text = body.toLowerCase(Locale.ROOT);
    switch (status) {
      case 400:
        // A validation error may quote any text from the call.
        if (text.startsWith("failed to validate")) return Kind.REJECTED;
        boolean isStale = text.matches("(?s).*(\\bstream\\b|framework cannot be found).*");
        return isStale ? Kind.TEMPORARY : Kind.REJECTED;
      case 401:
        return Kind.UNAUTHENTICATED;
      case 403:
        return text.contains("not subscribed") ? Kind.TEMPORARY : Kind.REJECTED;
      case 408:
      case 425:
      case 429:
        return Kind.TEMPORARY;
      default:
        return status >= 500 && status != 501 ? Kind.TEMPORARY : Kind.REJECTED;
    }
  }
}
