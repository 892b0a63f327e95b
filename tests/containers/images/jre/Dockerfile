FROM localhost/debian
COPY jre /opt/java
ENV PATH=/opt/java/bin:$PATH LANG=C.UTF-8
CMD ["java", "-version"]
