package rimrock.mesos;

import com.google.protobuf.InvalidProtocolBufferException;
import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import org.apache.mesos.Protos.FrameworkID;
import org.apache.mesos.Protos.FrameworkInfo;
import org.apache.mesos.Protos.FrameworkInfo.Capability;
import org.apache.mesos.scheduler.Protos.Call;

/** What every SUBSCRIBE must repeat: the framework's ID and settings, and its suppressed roles. */
final class Registration {
  /**
   * Replaces a failover timeout of 0, with which the master would kill all tasks whenever a proxy
   * closes the stream. It covers five missed heartbeats and several attempts to reconnect.
   */
  static final double FAILOVER_SECONDS = 120;
  private static final String CONSTRAINTS = "offer_constraints";
  /** Empty if it is unknown. */
  private static final String HOSTNAME = hostname();

  private final Set<String> suppressed;
  private FrameworkInfo framework;
  /** The last update, for its offer constraints. Mesos jars before 1.9 lack this type. */
  private Call.UpdateFramework update;

  Registration(FrameworkInfo framework, Collection<String> suppressed) {
    this.framework = complete(framework);
    this.suppressed = new LinkedHashSet<>(suppressed);
  }

  FrameworkID id() {
    return framework.getId();
  }

  void setId(FrameworkID id) {
    framework = framework.toBuilder().setId(id).build();
  }

  boolean has(Capability.Type capability) {
    return framework.getCapabilitiesList().stream().anyMatch(it -> it.getType() == capability);
  }

  /** The only message whose field numbers differ between the versions, so it is built as v1. */
  byte[] subscribeCall() {
    var call = org.apache.mesos.v1.scheduler.Protos.Call.newBuilder();
    var subscribe = call.getSubscribeBuilder().addAllSuppressedRoles(suppressed);
    try {
      subscribe.getFrameworkInfoBuilder().mergeFrom(framework.toByteArray());
      // Mesos jars before 1.11 lack the field.
      if (update != null && update.getDescriptorForType().findFieldByName(CONSTRAINTS) != null) {
        byte[] constraints = update.getOfferConstraints().toByteArray();
        subscribe.getOfferConstraintsBuilder().mergeFrom(constraints);
      }
    } catch (InvalidProtocolBufferException error) {
      throw new IllegalStateException("cannot convert the framework's settings to v1", error);
    }
    if (framework.hasId()) call.getFrameworkIdBuilder().setValue(id().getValue());
    call.setType(org.apache.mesos.v1.scheduler.Protos.Call.Type.SUBSCRIBE);
    return call.build().toByteArray();
  }

  /** Adds the framework's ID, which may have been unknown when the call was made. */
  Call addressed(Call call) {
    Call.Builder builder = call.toBuilder().setFrameworkId(id());
    if (isUpdate(call)) {
      FrameworkInfo info = complete(call.getUpdateFramework().getFrameworkInfo());
      builder.getUpdateFrameworkBuilder().setFrameworkInfo(info);
      if (!info.hasId()) builder.getUpdateFrameworkBuilder().getFrameworkInfoBuilder().setId(id());
    }
    return builder.build();
  }

  /** Records a call that the master has accepted. */
  void apply(Call call) {
    if (call.getType() == Call.Type.SUPPRESS) {
      suppressed.addAll(call.hasSuppress() ? known(call.getSuppress().getRolesList()) : roles());
    } else if (call.getType() == Call.Type.REVIVE) {
      suppressed.removeAll(call.hasRevive() ? known(call.getRevive().getRolesList()) : roles());
    } else if (isUpdate(call)) {
      update = addressed(call).getUpdateFramework();
      framework = update.getFrameworkInfo();
      suppressed.clear();
      suppressed.addAll(update.getSuppressedRolesList());
    }
  }

  /** Compares names, because Mesos jars before 1.9 lack the constant. */
  static boolean isUpdate(Call call) {
    return call.getType().name().equals("UPDATE_FRAMEWORK");
  }

  /** The master ignores a call that names an unknown role, but would refuse it in SUBSCRIBE. */
  private List<String> known(List<String> named) {
    return roles().containsAll(named) ? named : List.of();
  }

  @SuppressWarnings("deprecation")
  private List<String> roles() {
    if (has(Capability.Type.MULTI_ROLE)) return framework.getRolesList();
    return List.of(framework.getRole());
  }

  private static FrameworkInfo complete(FrameworkInfo given) {
    FrameworkInfo.Builder info = given.toBuilder();
    // libmesos also fills in the user and the host name, and takes an empty ID for none.
    if (info.getUser().isEmpty()) info.setUser(System.getProperty("user.name"));
    if (info.getHostname().isEmpty() && !HOSTNAME.isEmpty()) info.setHostname(HOSTNAME);
    if (info.getId().getValue().isEmpty()) info.clearId();
    if (info.getFailoverTimeout() == 0) info.setFailoverTimeout(FAILOVER_SECONDS);
    return info.build();
  }

  private static String hostname() {
    // Java's own method needs DNS, which often does not know a container's name.
    Path linux = Path.of("/proc/sys/kernel/hostname");
    try {
      if (Files.isReadable(linux)) return Files.readAllLines(linux).get(0);
      return InetAddress.getLocalHost().getHostName();
    } catch (IOException error) {
      Threads.LOG.warning("Cannot determine this machine's host name: " + error);
      return "";
    }
  }
}
