<infinispan xmlns="urn:infinispan:config:16.0">
  <jgroups>
    <!-- Despite its name, the base stack needs only a DNS name that lists the members. -->
    <stack name="dns" extends="kubernetes">
      <!-- A replacement may start before the others notice that their coordinator is dead. It must
           keep trying to join, because by default it would give up and form its own cluster. -->
      <pbcast.GMS max_join_attempts="0" stack.combine="COMBINE"/>
    </stack>
  </jgroups>
  <cache-container name="default" statistics="true">
    <transport cluster="infinispan" stack="dns" node-name="${env.RIMROCK_MEMBER_NAME}"/>
  </cache-container>
  <server xmlns="urn:infinispan:server:16.0">
    <interfaces>
      <interface name="public"><inet-address value="${env.RIMROCK_MEMBER_NAME}"/></interface>
    </interfaces>
    <socket-bindings default-interface="public" port-offset="0">
      <socket-binding name="default" port="31222"/>
    </socket-bindings>
    <endpoints>
      <endpoint socket-binding="default"><hotrod-connector/><rest-connector/></endpoint>
    </endpoints>
  </server>
</infinispan>
