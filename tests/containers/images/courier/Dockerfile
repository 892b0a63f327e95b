FROM localhost/musl
COPY courier /bin/
VOLUME /data
CMD ["courier"]
