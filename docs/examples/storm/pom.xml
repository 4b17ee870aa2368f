<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId><artifactId>storm</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.storm</groupId><artifactId>storm-server</artifactId><version>3.2.0</version></dependency>
    <dependency><groupId>org.apache.storm</groupId><artifactId>storm-client</artifactId><version>3.2.0</version></dependency>
    <!-- Commands such as KillTopology, and the one library that they need besides. -->
    <dependency>
      <groupId>org.apache.storm</groupId><artifactId>storm-core</artifactId><version>3.2.0</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency><groupId>commons-cli</groupId><artifactId>commons-cli</artifactId><version>1.11.0</version></dependency>
  </dependencies>
</project>
