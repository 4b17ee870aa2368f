FROM debian-programs
RUN mkdir -p /app/modules && echo built >/app/modules/list
COPY probe.sh /
ENV FROM_IMAGE=1
ENTRYPOINT ["sh", "/probe.sh"]
CMD ["default"]
