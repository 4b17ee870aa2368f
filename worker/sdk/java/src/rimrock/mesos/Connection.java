package rimrock.mesos;

import com.google.protobuf.InvalidProtocolBufferException;
import java.net.http.HttpResponse;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.function.BooleanSupplier;
import java.util.logging.Level;

/**
 * Keeps one subscription open, and sends calls of type C on it.
 *
 * <ol>
 *   <li>Calls leave in the order of the queue, one request at a time. Adding one never waits.
 *   <li>This object's lock guards all state, also that of subclasses. It is held while their
 *       methods are called, and never during network I/O or a framework's callback.
 * </ol>
 */
abstract class Connection<C> {
  /** The longest time for which stopping waits for queued calls. */
  static final long FLUSH_MS = 10_000;
  private static final int HEARTBEATS_MISSED_MAX = 5;
  /** A stream that lasted this long resets the back-off. */
  private static final long STABLE_MS = 5_000;
  /** A response may arrive after the stream has ended, as that to TEARDOWN usually does. */
  private static final long LATE_RESPONSE_MS = 2_000;

  /** The calls that have no response yet. The first may be in flight. */
  final Deque<C> queue = new ArrayDeque<>();

  private final Endpoint endpoint;
  private final long backOffMsMax;
  private final Thread reader = Threads.daemon("events", this::run);
  private HttpResponse<Body> stream;
  /** Not null from the SUBSCRIBED event until the stream ends. */
  private Thread sender;
  /** Whether the server may have processed the first call in the queue. */
  private boolean isInFlight;
  private boolean isAwaitingResponse;
  /** No more calls are sent on the current stream. */
  private boolean isEnding;
  private boolean isClosed;

  Connection(Endpoint endpoint, long backOffMsMax) {
    this.endpoint = endpoint;
    this.backOffMsMax = backOffMsMax;
  }

  abstract byte[] subscribeCall() throws Failure, InterruptedException;

  abstract byte[] encode(C call);

  /** Handles an event. Throwing ends the stream. */
  abstract void received(byte[] event) throws Failure, InvalidProtocolBufferException;

  /** The server rejected the call, which has left the queue. */
  abstract void rejected(C call, Failure why);

  /** A stream or an attempt to subscribe has ended. Another follows, unless this closes. */
  abstract void lost(Loss loss);

  /** The server accepted the call, which has left the queue. */
  void delivered(C call) {}

  /**
   * The first call in the queue may or may not have been processed. It is sent again unless this
   * ends the stream. The master rejects the calls of an earlier stream, so after that the call can
   * no longer take effect behind a later one.
   */
  void unanswered(C call, Failure why) {
    isEnding = true;
    // The stream may still hold "Framework failed over": subscribing would displace the successor.
    // If the credentials are invalid, the next SUBSCRIBE fails too, and that is final.
    stream.body().drain(Failure.temporary(why.getMessage()));
  }

  /** Whether the call may share a request with others. It must be harmless to repeat. */
  boolean isBatchable(C call) {
    return false;
  }

  static final class Loss {
    final Failure why;
    final boolean wasSubscribed;
    final boolean wasInFlight;

    Loss(Failure why, boolean wasSubscribed, boolean wasInFlight) {
      this.why = why;
      this.wasSubscribed = wasSubscribed;
      this.wasInFlight = wasInFlight;
    }
  }

  final void open() {
    reader.start();
  }

  final synchronized void close() {
    isClosed = true;
    reader.interrupt();
    notifyAll();
  }

  final synchronized boolean isSubscribed() {
    return sender != null;
  }

  final synchronized void enqueue(C call) {
    if (!isClosed) queue.add(call);
    notifyAll();
  }

  /** Starts sending. Without a heartbeat interval (0), the stream may be silent forever. */
  final void subscribed(double heartbeatSeconds) {
    long silenceMs = (long) Math.ceil(HEARTBEATS_MISSED_MAX * heartbeatSeconds * 1_000);
    HttpResponse<Body> current = stream;
    current.body().allowSilence(silenceMs > 0 ? silenceMs : Long.MAX_VALUE);
    if (sender != null) return;
    sender = Threads.daemon("calls", () -> send(current));
    sender.start();
  }

  /** Ends the current stream, if there is one. */
  final void disconnect(Failure why) {
    if (stream == null) return;
    isEnding = true;
    stream.body().close(why);
  }

  /** Waits until the condition holds or the connection is closed. False if the time ran out. */
  final synchronized boolean await(BooleanSupplier condition, long timeoutMs) {
    long untilMs = Threads.nowMs() + timeoutMs;
    // Frameworks often stop the driver on a thread that they have just interrupted.
    boolean wasInterrupted = false;
    while (!isClosed && !condition.getAsBoolean() && Threads.nowMs() < untilMs) {
      try {
        wait(Math.max(1, untilMs - Threads.nowMs()));
      } catch (InterruptedException interrupted) {
        wasInterrupted = true;
      }
    }
    if (wasInterrupted) Thread.currentThread().interrupt();
    return isClosed || condition.getAsBoolean();
  }

  private void run() {
    try {
      for (int attempt = 0; ; attempt++) {
        long sinceMs = Threads.nowMs();
        Failure why = read();
        synchronized (this) {
          disconnect(why);
          await(() -> !isAwaitingResponse, LATE_RESPONSE_MS);
          Loss loss = new Loss(why, sender != null, isInFlight);
          endStream();
          if (!isClosed) lost(loss);
          notifyAll();
          if (isClosed) return;
          if (loss.wasSubscribed && Threads.nowMs() - sinceMs >= STABLE_MS) attempt = 0;
        }
        Threads.LOG.warning("Reconnecting: " + why.getMessage());
        Thread.sleep(Threads.backOffMs(attempt, backOffMsMax));
      }
    } catch (InterruptedException closed) {
      endStream();
    }
  }

  /** Runs one stream, and returns why it ended. */
  private Failure read() throws InterruptedException {
    try {
      byte[] call;
      synchronized (this) {
        call = subscribeCall();
      }
      HttpResponse<Body> response = endpoint.subscribe(call);
      synchronized (this) {
        stream = response;
      }
      while (true) {
        byte[] event = response.body().nextRecord();
        synchronized (this) {
          if (isClosed) throw new InterruptedException();
          received(event);
          notifyAll();
        }
      }
    } catch (Failure failure) {
      return failure;
    } catch (InvalidProtocolBufferException error) {
      return Failure.temporary("invalid event from " + endpoint.url + ": " + error.getMessage());
    } catch (RuntimeException | Error error) {
      return defect(error);
    }
  }

  private synchronized void endStream() {
    disconnect(Failure.temporary("the stream was closed"));
    if (sender != null) sender.interrupt();
    stream = null;
    sender = null;
    isInFlight = false;
    isAwaitingResponse = false;
    isEnding = false;
  }

  private void send(HttpResponse<Body> own) {
    try {
      for (int failures = 0, alone = 0; ; ) {
        List<byte[]> calls = take(own, alone > 0 ? 1 : Endpoint.batchCallsMax(own));
        if (calls.size() > 1) {
          // Sent alone, each call gets its own error handling.
          if (!endpoint.batch(own, calls)) alone = calls.size();
          settle(own, alone > 0 ? 0 : calls.size(), null);
          continue;
        }
        alone = Math.max(0, alone - 1);
        try {
          endpoint.call(own, calls.get(0));
          settle(own, 1, null);
          failures = 0;
        } catch (Failure failure) {
          settle(own, 1, failure);
          if (failure.kind == Failure.Kind.REJECTED) continue;
          Thread.sleep(Threads.backOffMs(failures++, backOffMsMax));
        }
      }
    } catch (InterruptedException streamEnded) {
      // The reader decides what becomes of the call in flight.
    } catch (RuntimeException | Error error) {
      own.body().close(defect(error));
    }
  }

  /** Waits for the next calls, and leaves them in the queue. */
  private synchronized List<byte[]> take(HttpResponse<Body> own, int countMax)
      throws InterruptedException {
    while (stream != own || isEnding || queue.isEmpty()) wait();
    List<byte[]> calls = new ArrayList<>();
    for (C call : queue) {
      boolean joins = calls.size() < countMax && isBatchable(call) && isBatchable(queue.element());
      if (!calls.isEmpty() && !joins) break;
      calls.add(encode(call));
    }
    isInFlight = true;
    isAwaitingResponse = true;
    return calls;
  }

  /** Records the outcome of the first calls. The failure is null if they were accepted. */
  private synchronized void settle(HttpResponse<Body> own, int count, Failure failure) {
    if (stream != own) return;
    isAwaitingResponse = false;
    if (failure != null && failure.kind != Failure.Kind.REJECTED) {
      C call = queue.element();
      unanswered(call, failure);
      isInFlight = queue.peek() == call;
    } else {
      isInFlight = false;
      for (int index = 0; index < count; index++) {
        if (failure == null) delivered(queue.remove());
        else rejected(queue.remove(), failure);
      }
    }
    notifyAll();
  }

  /** If the thread just ended, the framework would wait forever. */
  private static Failure defect(Throwable error) {
    Threads.LOG.log(Level.SEVERE, "The driver failed", error);
    return new Failure(Failure.Kind.REJECTED, "the driver failed: " + error);
  }
}
