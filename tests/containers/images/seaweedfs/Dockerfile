FROM localhost/musl
COPY weed /bin/
VOLUME /data
WORKDIR /data
ENTRYPOINT ["weed"]
