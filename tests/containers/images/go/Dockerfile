FROM scratch
COPY billing /
USER 65532:65532
ENTRYPOINT ["/billing"]
