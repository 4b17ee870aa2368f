FROM probe-programs
COPY probe.sh /
VOLUME /data
ENTRYPOINT ["sh", "/probe.sh"]
