<!-- What Maven fetches to run DLedger. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>com.github.ledgerkv</groupId>
  <artifactId>bench-dledger</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>io.openmessaging.storage</groupId>
      <artifactId>dledger</artifactId>
      <version>0.4.3</version>
    </dependency>
    <dependency> <!-- drops what it would log -->
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>1.7.36</version>
    </dependency>
  </dependencies>
</project>
