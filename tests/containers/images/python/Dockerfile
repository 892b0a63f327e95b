FROM localhost/debian
RUN add-packages python3 python-is-python3 python3-pip libpq5 \
    && rm /usr/lib/python3*/EXTERNALLY-MANAGED \
    && printf '[install]\nno-index = true\nfind-links = /wheels\n' >/etc/pip.conf
ENV LANG=C.UTF-8
CMD ["python3"]
