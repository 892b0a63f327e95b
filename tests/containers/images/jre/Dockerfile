FROM localhost/debian
RUN add-packages openjdk-17-jre-headless
ENV LANG=C.UTF-8
CMD ["java", "-version"]
