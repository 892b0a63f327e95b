FROM localhost/debian
RUN add-packages nodejs && useradd --create-home --uid 1000 node
USER node
CMD ["node"]
