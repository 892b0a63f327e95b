FROM eclipse-temurin:25-jre
COPY libs /connect/libs
USER nobody
ENTRYPOINT ["java", "-Xmx256m", "-cp", "/connect/libs/*", "org.apache.kafka.connect.cli.ConnectDistributed"]
CMD ["/connect/worker.properties"]
