FROM localhost/debian
COPY weed /usr/local/bin/
VOLUME /data
WORKDIR /data
ENTRYPOINT ["weed"]
