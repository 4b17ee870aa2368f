- files:
    compose.yaml: |
      services:
        web:
          image: web
          environment: {MODE: file, OTHER: "a\nb"}
          secrets: [key, outer]
          labels: {team: a}
          volumes: [data:/data, ./conf:/conf:ro]
          healthcheck: {test: "true", interval: 1500ms}
        worker: {image: worker, deploy: {replicas: 2}}
        plain: {image: plain}
      volumes: {data: }
      secrets: {key: {file: key}, outer: {external: true}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        plain:
          image: plain
          networks:
            default: null
        web:
          environment:
            MODE: file
            OTHER: |-
              a
              b
          healthcheck:
            test:
              - CMD-SHELL
              - "true"
            interval: 1.5s
          image: web
          labels:
            team: a
          networks:
            default: null
          secrets:
            - source: key
              target: /run/secrets/key
            - source: outer
              target: /run/secrets/outer
          volumes:
            - type: volume
              source: data
              target: /data
              volume: {}
            - type: bind
              source: /TOP/shop/conf
              target: /conf
              read_only: true
              bind:
                create_host_path: true
        worker:
          deploy:
            replicas: 2
          image: worker
          networks:
            default: null
      networks:
        default:
          name: shop_default
      volumes:
        data:
          name: shop_data
      secrets:
        key:
          name: shop_key
          file: /TOP/shop/key
        outer:
          name: outer
          external: true
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        plain:
          image: plain
          networks:
            default: null
        web:
          environment:
            MODE: file
            OTHER: |-
              a
              b
          healthcheck:
            test:
              - CMD-SHELL
              - "true"
            interval: 1.5s
          image: web
          labels:
            team: a
          networks:
            default: null
          secrets:
            - source: key
              target: /run/secrets/key
            - source: outer
              target: /run/secrets/outer
          volumes:
            - type: volume
              source: data
              target: /data
              volume: {}
            - type: bind
              source: ./conf
              target: /conf
              read_only: true
              bind:
                create_host_path: true
        worker:
          deploy:
            replicas: 2
          image: worker
          networks:
            default: null
      networks:
        default:
          name: shop_default
      volumes:
        data:
          name: shop_data
      secrets:
        key:
          name: shop_key
          file: key
        outer:
          name: outer
          external: true
- files:
    compose.yaml: |
      services:
        web:
          image: web
          environment: {MODE: file, OTHER: "a\nb"}
          secrets: [key, outer]
          labels: {team: a}
          volumes: [data:/data, ./conf:/conf:ro]
          healthcheck: {test: "true", interval: 1500ms}
        worker: {image: worker, deploy: {replicas: 2}}
        plain: {image: plain, environment: {NEW: x}}
      volumes: {data: }
      secrets: {key: {file: key}, outer: {external: true}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        plain:
          environment:
            NEW: x
          image: plain
          networks:
            default: null
        web:
          environment:
            MODE: file
            OTHER: |-
              a
              b
          healthcheck:
            test:
              - CMD-SHELL
              - "true"
            interval: 1.5s
          image: web
          labels:
            team: a
          networks:
            default: null
          secrets:
            - source: key
              target: /run/secrets/key
            - source: outer
              target: /run/secrets/outer
          volumes:
            - type: volume
              source: data
              target: /data
              volume: {}
            - type: bind
              source: /TOP/shop/conf
              target: /conf
              read_only: true
              bind:
                create_host_path: true
        worker:
          deploy:
            replicas: 2
          image: worker
          networks:
            default: null
      networks:
        default:
          name: shop_default
      volumes:
        data:
          name: shop_data
      secrets:
        key:
          name: shop_key
          file: /TOP/shop/key
        outer:
          name: outer
          external: true
    -f compose.yaml config --no-path-resolution: |
      name: shop
      services:
        plain:
          environment:
            NEW: x
          image: plain
          networks:
            default: null
        web:
          environment:
            MODE: file
            OTHER: |-
              a
              b
          healthcheck:
            test:
              - CMD-SHELL
              - "true"
            interval: 1.5s
          image: web
          labels:
            team: a
          networks:
            default: null
          secrets:
            - source: key
              target: /run/secrets/key
            - source: outer
              target: /run/secrets/outer
          volumes:
            - type: volume
              source: data
              target: /data
              volume: {}
            - type: bind
              source: ./conf
              target: /conf
              read_only: true
              bind:
                create_host_path: true
        worker:
          deploy:
            replicas: 2
          image: worker
          networks:
            default: null
      networks:
        default:
          name: shop_default
      volumes:
        data:
          name: shop_data
      secrets:
        key:
          name: shop_key
          file: key
        outer:
          name: outer
          external: true
