package org.apache.mesos.v1.scheduler;

import java.util.Objects;
import org.apache.mesos.v1.Protos.Credential;
import org.apache.mesos.v1.Protos.FrameworkInfo;
import org.apache.mesos.v1.scheduler.Protos.Call;
import rimrock.mesos.V1Session;

/**
 * Replaces the adapter from the v1 interface to libmesos' v0 driver. It works like {@link V1Mesos},
 * but subscribes with the constructor's FrameworkInfo, whatever the SUBSCRIBE call contains.
 */
public class V0Mesos implements Mesos {
  private final FrameworkInfo framework;
  private final V1Session session;

  public V0Mesos(Scheduler scheduler, FrameworkInfo framework, String master) {
    this(scheduler, framework, master, null);
  }

  @SuppressWarnings("this-escape") // As in libmesos, callbacks begin before this returns.
  public V0Mesos(
      Scheduler scheduler, FrameworkInfo framework, String master, Credential credential) {
    Objects.requireNonNull(scheduler, "Not expecting a null scheduler");
    Objects.requireNonNull(master, "Not expecting a null master");
    this.framework = Objects.requireNonNull(framework, "Not expecting a null framework");
    session = new V1Session(this, scheduler, master, credential);
    session.start();
  }

  @Override
  public void send(Call call) {
    if (call.getType() == Call.Type.SUBSCRIBE) session.subscribeAs(framework);
    else session.send(call);
  }

  @Override
  public void reconnect() {
    session.reconnect();
  }

  /** Does nothing. Subclasses may refer to it, because it sets up libmesos in the Mesos jar. */
  protected void initialize() {}
}
