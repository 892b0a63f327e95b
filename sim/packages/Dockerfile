# An image of a Linux binary. The build context is its folder: an unpacked archive, or target/pgo.
#
#     docker build --file sim/packages/Dockerfile --tag localhost/trial target/pgo
#
# BASE may be any image with glibc and useradd, such as one with the runtime of your programs.
ARG BASE=debian:13-slim
FROM $BASE
COPY trial /usr/local/bin/trial
# The last command fails the build if the binary is for another platform.
RUN useradd --uid 1000 --non-unique --create-home trial && trial --version
USER 1000
WORKDIR /home/trial
# The control endpoint, and three brokers.
EXPOSE 9091-9094
ENTRYPOINT ["trial"]
CMD ["serve", "--bind", "0.0.0.0"]
