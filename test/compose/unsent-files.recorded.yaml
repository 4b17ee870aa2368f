- files:
    compose.yaml: |
      services:
        web: {image: web, volumes: [./conf:/conf]}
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
              source: /TOP/shop/conf
              target: /conf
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
              source: ./conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |-
      services:
        web: {image: web, volumes: [./conf:/conf]}
      x-rimrock: {sync: [conf/passwd]}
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
              source: /TOP/shop/conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - conf/passwd
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - conf/passwd
- files:
    compose.yaml: |-
      services:
        web: {image: web, volumes: [./conf:/conf]}
      x-rimrock: {sync: ["conf/a, $$b: #c"]}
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
              source: /TOP/shop/conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - 'conf/a, $$b: #c'
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - 'conf/a, $$b: #c'
- files:
    compose.yaml: |-
      services:
        web: {image: web, volumes: [./conf:/conf]}
      x-rimrock: {sync: [conf/a.ini, conf/*.pem, compose.yaml, conf/]}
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
              source: /TOP/shop/conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - conf/a.ini
          - conf/*.pem
          - compose.yaml
          - conf/
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          volumes:
            - type: bind
              source: ./conf
              target: /conf
              bind:
                create_host_path: true
      networks:
        default:
          name: shop_default
      x-rimrock:
        sync:
          - conf/a.ini
          - conf/*.pem
          - compose.yaml
          - conf/
