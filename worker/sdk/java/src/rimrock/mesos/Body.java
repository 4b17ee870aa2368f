package rimrock.mesos;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Flow;

/**
 * A response body, read as text or as RecordIO (a decimal length, a newline, and that many bytes).
 * Unlike the HTTP client's InputStream, it has a read timeout, and any thread can end it.
 */
final class Body implements HttpResponse.BodySubscriber<Body> {
  private static final int RECORD_BYTES_MAX = 256 << 20;
  private static final int TEXT_BYTES_MAX = 4_000;
  /** How long {@link #drain} waits for data, in total. */
  private static final long DRAIN_MS = 2_000;

  private final URI url;
  private final String name;
  private final Deque<ByteBuffer> buffers = new ArrayDeque<>();
  private Flow.Subscription subscription;
  private boolean isRequested;
  private Failure end;
  /** Not null once the body is being drained. */
  private Failure drainReason;
  private long drainedMs;
  private long silenceMsMax = Endpoint.TIMEOUT_MS;

  Body(URI url) {
    this.url = url;
    name = Failure.describe(url);
  }

  /** Sets how long a read waits for data. */
  synchronized void allowSilence(long ms) {
    silenceMsMax = ms;
  }

  byte[] nextRecord() throws Failure, InterruptedException {
    long length = 0;
    for (byte digit = data().get(); digit != '\n'; digit = data().get()) {
      length = length * 10 + digit - '0';
      if (digit < '0' || digit > '9' || length > RECORD_BYTES_MAX) {
        throw Failure.temporary("the response from " + name + " is not a Mesos event stream");
      }
    }
    byte[] record = new byte[(int) length];
    for (int filled = 0; filled < record.length; ) {
      ByteBuffer buffer = data();
      int count = Math.min(buffer.remaining(), record.length - filled);
      buffer.get(record, filled, count);
      filled += count;
    }
    return record;
  }

  /** Returns the start of the text, or as much as arrives, and closes the body. */
  String text() throws InterruptedException {
    ByteArrayOutputStream text = new ByteArrayOutputStream();
    try {
      while (text.size() < TEXT_BYTES_MAX) text.write(data().get());
    } catch (Failure ended) {
      // The status code has the meaning, so incomplete text is no error.
    } finally {
      close(Failure.temporary("the response was read"));
    }
    return text.toString(UTF_8).trim();
  }

  /** Closes the connection. Reads return the data that has arrived, and then throw the reason. */
  void close(Failure reason) {
    Flow.Subscription open;
    synchronized (this) {
      open = end == null ? subscription : null;
      finish(reason);
    }
    if (open != null) open.cancel();
  }

  /** Reads go on until the body ends or has kept them waiting briefly, and then throw. */
  synchronized void drain(Failure reason) {
    drainReason = reason;
    notifyAll();
  }

  /** Returns a buffer that is not empty. The HTTP client is never called with the lock held. */
  private ByteBuffer data() throws Failure, InterruptedException {
    for (long silentMs = 0; ; ) {
      Flow.Subscription source;
      synchronized (this) {
        while (!buffers.isEmpty() && !buffers.peek().hasRemaining()) buffers.remove();
        if (!buffers.isEmpty()) return buffers.peek();
        if (end != null) throw end;
        if (isRequested) {
          if (drainedMs >= DRAIN_MS) throw drainReason;
          if (silentMs >= silenceMsMax) {
            throw Failure.temporary("no data from " + name + " for " + silenceMsMax / 1e3 + " s");
          }
          if (drainReason == null) silentMs += waitPartOf(silenceMsMax);
          else drainedMs += waitPartOf(DRAIN_MS);
          continue;
        }
        isRequested = true;
        source = subscription;
      }
      if (source != null) source.request(1);
    }
  }

  /**
   * Returns the time waited. A pause of the process counts for only a part of the limit, so that
   * the data that arrived during the pause is still read.
   */
  private long waitPartOf(long limitMs) throws InterruptedException {
    long partMs = limitMs / 4 + 1;
    long sinceMs = Threads.nowMs();
    wait(partMs);
    return Math.min(partMs, Threads.nowMs() - sinceMs);
  }

  private synchronized void finish(Failure reason) {
    boolean isDrained = drainReason != null && reason.kind == Failure.Kind.TEMPORARY;
    if (end == null) end = isDrained ? drainReason : reason;
    notifyAll();
  }

  @Override
  public CompletionStage<Body> getBody() {
    return CompletableFuture.completedFuture(this);
  }

  @Override
  public void onSubscribe(Flow.Subscription source) {
    boolean isClosed;
    synchronized (this) {
      subscription = source;
      isRequested = true;
      isClosed = end != null;
    }
    if (isClosed) source.cancel();
    else source.request(1);
  }

  @Override
  public synchronized void onNext(List<ByteBuffer> more) {
    buffers.addAll(more);
    isRequested = false;
    notifyAll();
  }

  @Override
  public void onError(Throwable error) {
    finish(Failure.of(url, error));
  }

  @Override
  public void onComplete() {
    finish(Failure.temporary(name + " closed the event stream"));
  }
}
