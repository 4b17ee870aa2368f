- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        test: {extends: db}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        test: {extends: db, scale: 0}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          image: postgres:17
          networks:
            default: null
          scale: 0
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          image: postgres:17
          networks:
            default: null
          scale: 0
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {image: postgres:18, command: postgres -c fsync=off, volumes: [./pgdata:/var/lib/postgresql/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          command:
            - postgres
            - -c
            - fsync=off
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          command:
            - postgres
            - -c
            - fsync=off
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {image: postgres:17, environment: {PGDATA: /p/pgdata}, volumes: ['.:/p']}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          environment:
            PGDATA: /p/pgdata
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop
              target: /p
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          environment:
            PGDATA: /p/pgdata
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: .
              target: /p
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {extends: db, command: sleep 1d}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          command:
            - sleep
            - 1d
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          command:
            - sleep
            - 1d
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {extends: db, environment: {PGDATA: /var/lib/postgresql/data/second}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          environment:
            PGDATA: /var/lib/postgresql/data/second
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          environment:
            PGDATA: /var/lib/postgresql/data/second
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {image: postgres:17, volumes: [./other:/var/lib/postgresql/data, ./dumps:/dumps]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/other
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./other
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {image: pgbackrest, volumes: [./pgdata:/var/lib/postgresql/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: pgbackrest
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: pgbackrest
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
        other: {image: web, volumes: ['.:/app']}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop
              target: /app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        other:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: .
              target: /app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:18, volumes: [./data:/var/lib/postgresql/18/docker]}
        test: {extends: db}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /var/lib/postgresql/18/docker
              bind:
                create_host_path: true
        test:
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /var/lib/postgresql/18/docker
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /var/lib/postgresql/18/docker
              bind:
                create_host_path: true
        test:
          image: postgres:18
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /var/lib/postgresql/18/docker
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: mcr.example.com/mssql/server, volumes: [./data:/var/opt/mssql/data]}
        test: {extends: db}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: mcr.example.com/mssql/server
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /var/opt/mssql/data
              bind:
                create_host_path: true
        test:
          image: mcr.example.com/mssql/server
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /var/opt/mssql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: mcr.example.com/mssql/server
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /var/opt/mssql/data
              bind:
                create_host_path: true
        test:
          image: mcr.example.com/mssql/server
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /var/opt/mssql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: mysql, volumes: [./data:/chosen]}
        test: {extends: db}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: mysql
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /chosen
              bind:
                create_host_path: true
        test:
          image: mysql
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /chosen
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: mysql
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /chosen
              bind:
                create_host_path: true
        test:
          image: mysql
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /chosen
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        postgres: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        postgres:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        postgres:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml --profile * config --services: postgres
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: ['.:/app']}
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop
              target: /app
              bind:
                create_host_path: true
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: .
              target: /app
              bind:
                create_host_path: true
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: ['.:/app']}
        db: {image: postgres:17, volumes: [rows:/var/lib/postgresql/data]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop
              target: /app
              bind:
                create_host_path: true
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /var/lib/postgresql/data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        rows:
          name: shop_rows
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: .
              target: /app
              bind:
                create_host_path: true
        db:
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /var/lib/postgresql/data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        rows:
          name: shop_rows
- files:
    compose.yaml: |
      services:
        app: {image: wiki, volumes: [./data:/data]}
        cron: {extends: app, command: cron}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
        cron:
          command:
            - cron
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
        cron:
          command:
            - cron
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: wiki, volumes: [./data:/data]}
        preview: {extends: app}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
        preview:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
        preview:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml --profile * config --services: |-
      app
      preview
- files:
    compose.yaml: |
      services:
        app: {image: wiki, volumes: [./data:/data]}
        preview: {extends: app, environment: {A: b}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
        preview:
          environment:
            A: b
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
        preview:
          environment:
            A: b
          image: wiki
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: postgres:17, volumes: [./pgdata:/var/lib/postgresql/data, ./dumps:/dumps], command: postgres}
        test: {extends: db}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          command:
            - postgres
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          command:
            - postgres
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          command:
            - postgres
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
        test:
          command:
            - postgres
          image: postgres:17
          networks:
            default: null
          volumes:
            - type: bind
              source: ./pgdata
              target: /var/lib/postgresql/data
              bind:
                create_host_path: true
            - type: bind
              source: ./dumps
              target: /dumps
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./db.sqlite3:/app/db.sqlite3]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/db.sqlite3
              target: /app/db.sqlite3
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./db.sqlite3
              target: /app/db.sqlite3
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./orders:/app/orders]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/orders
              target: /app/orders
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./orders
              target: /app/orders
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [/srv/app.db:/app/app.db]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /srv/app.db
              target: /app/app.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /srv/app.db
              target: /app/app.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./db.sqlite3:/app/db.sqlite3:ro]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/db.sqlite3
              target: /app/db.sqlite3
              read_only: true
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./db.sqlite3
              target: /app/db.sqlite3
              read_only: true
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./db.sqlite3:/app/db.sqlite3, ./app:/app]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/db.sqlite3
              target: /app/db.sqlite3
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/app
              target: /app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./db.sqlite3
              target: /app/db.sqlite3
              bind:
                create_host_path: true
            - type: bind
              source: ./app
              target: /app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./zone.db:/app/zone.db]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/zone.db
              target: /app/zone.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./zone.db
              target: /app/zone.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./cache.db:/app/cache.db]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/cache.db
              target: /app/cache.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./cache.db
              target: /app/cache.db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        db: {image: box, volumes: [rows:/data, cache:/cache]}
      volumes: {cache: {}, rows: {name: precious, external: false}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: box
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /data
              volume: {}
            - type: volume
              source: cache
              target: /cache
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        cache:
          name: shop_cache
        rows:
          name: precious
- files:
    compose.yaml: |
      services:
        db: {image: box, volumes: [rows:/data, cache:/cache]}
      volumes: {cache: {}, rows: {name: precious, external: true}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: box
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /data
              volume: {}
            - type: volume
              source: cache
              target: /cache
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        cache:
          name: shop_cache
        rows:
          name: precious
          external: true
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./data:/data]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./data/app:/data]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data/app
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data/app
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./data:/data, rows:/data/rows]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
            - type: volume
              source: rows
              target: /data/rows
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        rows:
          name: shop_rows
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
            - type: volume
              source: rows
              target: /data/rows
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        rows:
          name: shop_rows
- files:
    compose.yaml: |
      services:
        app: {image: app, volumes: [./data:/data, ./data/app:/data/app]}
      volumes: {rows: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/data/app
              target: /data/app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
            - type: bind
              source: ./data/app
              target: /data/app
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, environment: {MODE: a}, volumes: [./data:/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          environment:
            MODE: a
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          environment:
            MODE: a
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        app: {image: app, environment: {MODE: b}, volumes: [./rows:/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        app:
          environment:
            MODE: b
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/rows
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        app:
          environment:
            MODE: b
          image: app
          networks:
            default: null
          volumes:
            - type: bind
              source: ./rows
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      name: old
      services:
        db: {image: box, ports: ['8080:80'], volumes: [./data:/data]}
  outputs:
    -f compose.yaml config: |
      name: old
      services:
        db:
          image: box
          networks:
            default: null
          ports:
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: old_default
    -f compose.yaml config --no-path-resolution: |
      name: old
      services:
        db:
          image: box
          networks:
            default: null
          ports:
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: old_default
- files:
    compose.yaml: |
      name: shop
      services:
        db: {image: box, ports: ['8080:80'], volumes: [./data:/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: box
          networks:
            default: null
          ports:
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: box
          networks:
            default: null
          ports:
            - mode: ingress
              target: 80
              published: "8080"
              protocol: tcp
          volumes:
            - type: bind
              source: ./data
              target: /data
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
