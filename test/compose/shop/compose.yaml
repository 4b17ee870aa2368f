x-app: &app
  build: {context: ., target: app}
  environment:
    DATABASE_HOST: db
    GREETING: ${GREETING:-hello}
  secrets: [db_password]

services:
  proxy:
    build: {context: ., target: proxy}
    ports: ["8000:80"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - media:/media:ro
    depends_on:
      web: {condition: service_healthy}
  web:
    <<: *app
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8000/"]
      interval: 1s
      retries: 60
    depends_on: &ready
      migrate: {condition: service_completed_successfully}
      redis_queue: {condition: service_started}
  worker:
    <<: *app
    command: python3 -u worker.py
    volumes: [media:/media]
    depends_on: *ready
  migrate:
    <<: *app
    command: python3 -m django migrate
    depends_on:
      db: {condition: service_healthy}
  db:
    build: {context: ., target: db}
    secrets: [db_password]
    volumes: [db_data:/var/lib/postgresql/data]
    shm_size: 128m
    healthcheck:
      test: pg_isready -h 127.0.0.1
      interval: 2s
      # On a busy machine, initdb can take over a minute.
      retries: 80
  redis_queue:
    build: {context: ., target: redis}

volumes:
  db_data:
  media:

secrets:
  db_password: {file: db/password.txt}
