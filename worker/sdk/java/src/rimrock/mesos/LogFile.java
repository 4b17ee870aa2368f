package rimrock.mesos;

import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardOpenOption.READ;

import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.channels.AsynchronousFileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.zip.CRC32C;

/**
 * The storage of {@code org.apache.mesos.Log}: one file of records with consecutive positions.
 * Callers synchronize on the instance.
 *
 * <p>The header has a magic number, the first position, the confirmed length and a checksum. A
 * record has a length, a checksum and data. A marker is a record that only takes up a position.
 *
 * <p>The confirmed length grows only after a record is on disk. So an invalid record beyond it is
 * an append that never returned, and one before it is damage.
 *
 * <p>It uses no FileChannel for data, because interrupting a thread would close that.
 */
public final class LogFile {
  /** "RIMLOG01" in ASCII. */
  private static final long MAGIC = 0x52494d4c4f473031L;

  private static final int HEADER_BYTES = 28;
  private static final int PREFIX_BYTES = 8;
  private static final int MARKER_LENGTH = -1;
  /** Closing a second descriptor of a lock file would release this process's lock. */
  private static final Map<Path, LogFile> OPEN = new HashMap<>();

  private final Path path;
  /** Never read, but the garbage collector would close it. */
  private final RandomAccessFile lock;

  private RandomAccessFile file;
  private long first;
  /** Where each record starts, and then where the last one ends. */
  private final List<Long> offsets = new ArrayList<>();
  /** After a failed write, the state of the disk is unknown until the file is loaded again. */
  private IOException writeFailure;

  /** The only writer that may write. */
  public Object writer;

  private LogFile(Path path, RandomAccessFile lock) {
    this.path = path;
    this.lock = lock;
  }

  /** Opens or creates the log in a folder, and locks it until this process ends. */
  public static synchronized LogFile open(Path folder) throws IOException {
    createFolder(folder.toAbsolutePath());
    Path path = folder.toRealPath().resolve("entries");
    if (OPEN.containsKey(path) && Files.exists(path)) return OPEN.get(path);
    if (Files.exists(folder.resolve("CURRENT"))) {
      throw new IOException("it contains a LevelDB log of libmesos; use an empty folder");
    }
    LogFile log = new LogFile(path, new RandomAccessFile(folder.resolve("lock").toFile(), "rw"));
    try {
      if (log.lock.getChannel().tryLock() == null) {
        throw new IOException("another process is using it");
      }
      Files.deleteIfExists(log.draft());
      if (Files.notExists(path)) log.create();
      log.load();
    } catch (IOException error) {
      log.lock.close();
      if (log.file != null) log.file.close();
      throw error;
    }
    OPEN.put(path, log);
    return log;
  }

  public long first() {
    return first;
  }

  public long last() {
    return first + offsets.size() - 2;
  }

  /** Returns the data at a position from first() to last(), or null for a marker. */
  public byte[] read(long position) throws IOException {
    byte[] record = recordAt(position, offsetOf(position), offsetOf(position + 1));
    if (record == null) throw damaged("position " + position);
    if (ByteBuffer.wrap(record).getInt() == MARKER_LENGTH) return null;
    return Arrays.copyOfRange(record, PREFIX_BYTES, record.length);
  }

  /** Appends data, or a marker for null. It is on disk when this returns. */
  public void append(byte[] data) throws IOException {
    write(
        () -> {
          file.seek(end());
          file.write(encode(last() + 1, data));
          file.getFD().sync();
          offsets.add(file.getFilePointer());
          // This reaches the disk later, which is safe: loading keeps valid records beyond it.
          writeHeader(file, first, end());
        });
  }

  /** Removes the records before a position from first() to last(), atomically. */
  public void removeBefore(long position) throws IOException {
    write(
        () -> {
          long start = offsetOf(position);
          try (RandomAccessFile copy = new RandomAccessFile(draft().toFile(), "rw")) {
            writeHeader(copy, position, HEADER_BYTES + end() - start);
            byte[] buffer = new byte[1 << 16];
            file.seek(start);
            for (int count; (count = file.read(buffer)) > 0; ) copy.write(buffer, 0, count);
            publish(copy);
          }
          RandomAccessFile old = file;
          file = new RandomAccessFile(path.toFile(), "rw");
          offsets.subList(0, (int) (position - first)).clear();
          offsets.replaceAll(offset -> offset - start + HEADER_BYTES);
          first = position;
          old.close();
        });
  }

  private interface Change {
    void run() throws IOException;
  }

  private void write(Change change) throws IOException {
    if (writeFailure != null) {
      throw new IOException("restart this process after the earlier " + writeFailure);
    }
    try {
      change.run();
    } catch (IOException error) {
      writeFailure = error;
      throw error;
    }
  }

  /** As in libmesos, position 0 has no entry. */
  private void create() throws IOException {
    try (RandomAccessFile fresh = new RandomAccessFile(draft().toFile(), "rw")) {
      writeHeader(fresh, 0, HEADER_BYTES + PREFIX_BYTES);
      fresh.write(encode(0, null));
      publish(fresh);
    }
  }

  private void publish(RandomAccessFile draft) throws IOException {
    draft.getFD().sync();
    Files.move(draft(), path, ATOMIC_MOVE);
    syncFolder(path.getParent());
  }

  private void load() throws IOException {
    file = new RandomAccessFile(path.toFile(), "rw");
    long length = file.length();
    byte[] header = new byte[HEADER_BYTES];
    if (length >= HEADER_BYTES) file.readFully(header);
    first = ByteBuffer.wrap(header).getLong(8);
    long confirmed = ByteBuffer.wrap(header).getLong(16);
    if (!Arrays.equals(header, header(first, confirmed))) throw damaged("its header");
    offsets.add((long) HEADER_BYTES);
    for (byte[] record; (record = recordAt(last() + 1, end(), length)) != null; ) {
      offsets.add(end() + record.length);
    }
    if (end() < confirmed) throw damaged("position " + (last() + 1));
    if (end() < length) {
      Threads.LOG.warning("Removing an incomplete entry from the end of " + path);
      file.setLength(end());
    }
    // A process that was killed may have left a complete record that is not on disk yet.
    file.getFD().sync();
    syncFolder(path.getParent());
    writeHeader(file, first, end());
  }

  /** Returns the whole record, or null unless it is valid and ends by the limit. */
  private byte[] recordAt(long position, long offset, long limit) throws IOException {
    if (limit - offset < PREFIX_BYTES) return null;
    ByteBuffer prefix = ByteBuffer.allocate(PREFIX_BYTES);
    file.seek(offset);
    file.readFully(prefix.array());
    int length = prefix.getInt(0);
    if (length < MARKER_LENGTH || length > limit - offset - PREFIX_BYTES) return null;
    byte[] data = length == MARKER_LENGTH ? null : new byte[length];
    if (data != null) file.readFully(data);
    byte[] record = encode(position, data);
    return ByteBuffer.wrap(record).getInt(4) == prefix.getInt(4) ? record : null;
  }

  /** The checksum covers the position, so a record in the wrong place is invalid. */
  private static byte[] encode(long position, byte[] data) {
    int length = data == null ? MARKER_LENGTH : data.length;
    byte[] content = data == null ? new byte[0] : data;
    CRC32C checksum = new CRC32C();
    checksum.update(ByteBuffer.allocate(12).putLong(position).putInt(length).array());
    checksum.update(content);
    ByteBuffer record = ByteBuffer.allocate(PREFIX_BYTES + content.length);
    return record.putInt(length).putInt((int) checksum.getValue()).put(content).array();
  }

  private static byte[] header(long first, long confirmed) {
    ByteBuffer header = ByteBuffer.allocate(HEADER_BYTES);
    CRC32C checksum = new CRC32C();
    checksum.update(header.putLong(MAGIC).putLong(first).putLong(confirmed).array());
    return header.putInt((int) checksum.getValue()).array();
  }

  /** The header lies within one sector, which a disk writes whole or not at all. */
  private static void writeHeader(RandomAccessFile to, long first, long confirmed)
      throws IOException {
    to.seek(0);
    to.write(header(first, confirmed));
  }

  private static void createFolder(Path folder) throws IOException {
    if (Files.isDirectory(folder)) return;
    createFolder(folder.getParent());
    Files.createDirectories(folder);
    syncFolder(folder.getParent());
  }

  private static void syncFolder(Path folder) throws IOException {
    try (AsynchronousFileChannel channel = AsynchronousFileChannel.open(folder, READ)) {
      channel.force(true);
    }
  }

  private Path draft() {
    return path.resolveSibling("entries.new");
  }

  private long offsetOf(long position) {
    return offsets.get((int) (position - first));
  }

  private long end() {
    return offsets.get(offsets.size() - 1);
  }

  private IOException damaged(String place) {
    return new IOException(path + " is damaged at " + place + "; restore it from a backup");
  }
}
