FROM localhost/debian
RUN add-packages redis-server && mkdir /data
COPY entrypoint /usr/local/bin/
VOLUME /data
WORKDIR /data
EXPOSE 6379
ENTRYPOINT ["entrypoint"]
CMD ["redis-server"]
