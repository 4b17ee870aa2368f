- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./data:/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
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
        web:
          image: web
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
        web: {image: web, volumes: [./data:/data], command: other}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          command:
            - other
          image: web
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
        web:
          command:
            - other
          image: web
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
        web: {image: web, volumes: [./my_data/db.v1:/db]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/my_data/db.v1
              target: /db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./my_data/db.v1
              target: /db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./my_data:/all]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/my_data
              target: /all
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./my_data
              target: /all
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./data:/a, ./current:/b]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data
              target: /a
              bind:
                create_host_path: true
            - type: bind
              source: /TOP/shop/current
              target: /b
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data
              target: /a
              bind:
                create_host_path: true
            - type: bind
              source: ./current
              target: /b
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [old:/data]}
      volumes: {old: {name: rows}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: old
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        old:
          name: rows
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [new:/data]}
      volumes: {new: {name: rows}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: new
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        new:
          name: rows
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [rows:/data]}
      volumes: {rows: {external: true}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        rows:
          name: rows
          external: true
- files:
    compose.yaml: |
      name: preview
      services:
        web: {image: web, volumes: [old:/data]}
      volumes: {old: {name: rows}}
  outputs:
    -f compose.yaml config: |
      name: preview
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: old
              target: /data
              volume: {}
      networks:
        default:
          name: preview_default
      volumes:
        old:
          name: rows
- files:
    compose.yaml: |
      services:
        db: {image: db, volumes: [rows:/rows]}
      volumes: {rows: }
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: db
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /rows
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
        web: {image: web, volumes: [./data:/data]}
        db: {image: db, volumes: [rows:/rows]}
      volumes: {rows: }
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        db:
          image: db
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /rows
              volume: {}
        web:
          image: web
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
      volumes:
        rows:
          name: shop_rows
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        db:
          image: db
          networks:
            default: null
          volumes:
            - type: volume
              source: rows
              target: /rows
              volume: {}
        web:
          image: web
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
      volumes:
        rows:
          name: shop_rows
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [old:/data]}
      volumes: {old: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: old
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        old:
          name: shop_old
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [/data]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [/data], scale: 2}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          scale: 2
          volumes:
            - type: volume
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [new:/data]}
      volumes: {new: {}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: new
              target: /data
              volume: {}
      networks:
        default:
          name: shop_default
      volumes:
        new:
          name: shop_new
- files:
    compose.yaml: |
      name: store
      services:
        web: {image: web, volumes: [old:/data]}
      volumes: {old: {}}
  outputs:
    -f compose.yaml config: |
      name: store
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: volume
              source: old
              target: /data
              volume: {}
      networks:
        default:
          name: store_default
      volumes:
        old:
          name: store_old
- files:
    compose.yaml: |
      services:
        other: {image: web}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        other:
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
    -f compose.yaml --profile * config --services: other
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./data:/data]}
        other: {image: web}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        other:
          image: web
          networks:
            default: null
        web:
          image: web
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
        other:
          image: web
          networks:
            default: null
        web:
          image: web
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
    -f compose.yaml config -- other: |
      name: shop
      services:
        other:
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution -- other: |
      name: shop
      services:
        other:
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./data/db:/data/db]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: /TOP/shop/data/db
              target: /data/db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./data/db
              target: /data/db
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      name: store
      services:
        web: {image: web, volumes: [./data:/data]}
  outputs:
    -f compose.yaml config: |
      name: store
      services:
        web:
          image: web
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
          name: store_default
    -f compose.yaml config --no-path-resolution: |
      name: store
      services:
        web:
          image: web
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
          name: store_default
