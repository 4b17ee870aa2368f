# The tests make debian-programs from installed packages (../laptop.ts).
FROM debian-programs AS db
ENV PGDATA=/var/lib/postgresql/data
RUN mkdir -p -m 700 $PGDATA /dump && chown postgres: $PGDATA /dump && ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin
COPY db/start.sh /
USER postgres
STOPSIGNAL SIGINT
ENTRYPOINT ["/start.sh"]

FROM debian-programs AS redis
USER nobody
CMD ["redis-server", "--protected-mode", "no", "--save", ""]

FROM debian-programs AS proxy
RUN mkdir -p /var/lib/nginx /var/log/nginx /media && chown nobody /media
STOPSIGNAL SIGQUIT
CMD ["nginx", "-g", "daemon off;"]

FROM debian-programs AS app
ENV DJANGO_SETTINGS_MODULE=notes.settings
RUN mkdir -p /media && echo from the image >/media/logo.txt && chown -R nobody /media
WORKDIR /app
COPY worker.py .
COPY notes notes
USER nobody
CMD ["python3", "-m", "gunicorn", "-b", ":8000", "django.core.wsgi:get_wsgi_application()"]
