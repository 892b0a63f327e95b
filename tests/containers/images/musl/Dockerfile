# Like Alpine, it has BusyBox and musl's loader. Debian's BusyBox is static, and does not use musl itself.
FROM localhost/debian AS packages
RUN add-packages busybox-static musl \
    && mkdir -p /image/bin /image/lib /image/etc && mkdir -m 1777 /image/tmp \
    && cp -L /lib/ld-musl-* /image/lib && cp /bin/busybox /image/bin && cp /etc/passwd /etc/group /image/etc

FROM scratch
COPY --from=packages /image /
RUN ["/bin/busybox", "--install", "-s", "/bin"]
ENV PATH=/bin
CMD ["sh"]
