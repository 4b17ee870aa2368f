package org.apache.mesos;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import rimrock.mesos.LogFile;

/**
 * Replaces the replicated log of libmesos with one replica in a local folder. With no other replica
 * to find or wait for, it ignores the ZooKeeper settings, timeouts and retries.
 */
public class Log {
  private final LogFile file;

  /**
   * Opens or creates the log. Throws IllegalArgumentException if the arguments ask for more
   * replicas, and UncheckedIOException if the folder is in use or the log is damaged.
   */
  public Log(int quorum, String path, Set<String> pids) {
    if (quorum != 1 || !pids.isEmpty()) {
      throw new IllegalArgumentException(
          "Rimrock's org.apache.mesos.Log has one replica, so it needs a quorum of 1 and no other "
              + "replicas, but got a quorum of " + quorum + (pids.isEmpty() ? "" : " and " + pids));
    }
    try {
      file = LogFile.open(Path.of(path));
    } catch (IOException error) {
      throw new UncheckedIOException("Cannot open the log in " + path + ": " + error, error);
    }
  }

  public Log(int quorum, String path, String servers, long timeout, TimeUnit unit, String znode) {
    this(quorum, path, Set.of());
  }

  public Log(
      int quorum, String path, String servers, long timeout, TimeUnit unit, String znode,
      String scheme, byte[] credentials) {
    this(quorum, path, Set.of());
  }

  /** The inverse of {@link Position#identity}. */
  public Position position(byte[] identity) {
    return new Position(ByteBuffer.wrap(identity).getLong());
  }

  /** Positions are consecutive, but not every position has an entry. */
  public static class Position implements Comparable<Position> {
    private final long value;

    public Position(long value) {
      this.value = value;
    }

    public byte[] identity() {
      return ByteBuffer.allocate(Long.BYTES).putLong(value).array();
    }

    @Override
    public int compareTo(Position other) {
      return Long.compare(value, other.value);
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Position && compareTo((Position) other) == 0;
    }

    @Override
    public int hashCode() {
      return Long.hashCode(value);
    }

    @Override
    public String toString() {
      return "Position " + value;
    }
  }

  public static class Entry {
    public final Position position;
    public final byte[] data;

    public Entry(Position position, byte[] data) {
      this.position = position;
      this.data = data;
    }
  }

  public static class OperationFailedException extends Exception {
    private static final long serialVersionUID = 1;

    public OperationFailedException(String message) {
      super(message);
    }

    public OperationFailedException(String message, Throwable cause) {
      super(message, cause);
    }
  }

  public static class WriterFailedException extends Exception {
    private static final long serialVersionUID = 1;

    public WriterFailedException(String message) {
      super(message);
    }

    public WriterFailedException(String message, Throwable cause) {
      super(message, cause);
    }
  }

  public static class Reader {
    private final LogFile file;

    public Reader(Log log) {
      file = log.file;
    }

    /** Returns the entries between two positions, including both. */
    public List<Entry> read(Position from, Position to, long timeout, TimeUnit unit)
        throws TimeoutException, OperationFailedException {
      synchronized (file) {
        if (to.value < from.value) throw badRange("to < from");
        if (from.value < file.first()) throw badRange("truncated position");
        if (to.value > file.last()) throw badRange("past end of log");
        List<Entry> entries = new ArrayList<>();
        try {
          for (long position = from.value; position <= to.value; position++) {
            byte[] data = file.read(position);
            if (data != null) entries.add(new Entry(new Position(position), data));
          }
        } catch (IOException error) {
          throw new OperationFailedException("Cannot read the log: " + error, error);
        }
        return entries;
      }
    }

    public Position beginning() {
      synchronized (file) {
        return new Position(file.first());
      }
    }

    public Position ending() {
      synchronized (file) {
        return new Position(file.last());
      }
    }

    public Position catchup(long timeout, TimeUnit unit)
        throws TimeoutException, OperationFailedException {
      return ending();
    }

    private static OperationFailedException badRange(String reason) {
      return new OperationFailedException("Bad read range (" + reason + ")");
    }
  }

  /** A new writer displaces the previous one. A change is on disk when its method returns. */
  public static class Writer {
    private final LogFile file;

    public Writer(Log log, long timeout, TimeUnit unit, int retries) {
      file = log.file;
      synchronized (file) {
        file.writer = this;
      }
    }

    public Position append(byte[] data, long timeout, TimeUnit unit)
        throws TimeoutException, WriterFailedException {
      if (data == null) throw new NullPointerException("data");
      return write(data, 0);
    }

    /** Removes the entries before {@code to}. As in libmesos, this takes up a position. */
    public Position truncate(Position to, long timeout, TimeUnit unit)
        throws TimeoutException, WriterFailedException {
      return write(null, to.value);
    }

    private Position write(byte[] data, long keepFrom) throws WriterFailedException {
      synchronized (file) {
        if (file.writer != this) throw new WriterFailedException("Exclusive write promise lost");
        if (keepFrom > file.last() + 1) {
          throw new WriterFailedException("Bad truncate position (past end of log)");
        }
        try {
          file.append(data);
          if (keepFrom > file.first()) file.removeBefore(keepFrom);
        } catch (IOException error) {
          throw new WriterFailedException("Cannot write to the log: " + error, error);
        }
        return new Position(file.last());
      }
    }
  }
}
