FROM scratch
COPY busybox /bin/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
COPY cgi-bin /www/cgi-bin
# Each name makes a new layer, which the agent has to pull.
ARG NAME
RUN mkdir /www/data && echo "$NAME" >/www/data/name
CMD ["httpd", "-f", "-h", "/www"]
