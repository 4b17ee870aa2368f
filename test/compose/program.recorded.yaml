- files:
    compose.yaml: |
      services:
        web: {image: web, environment: {MODE: a}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          environment:
            MODE: a
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
    -f compose.yaml --profile * config --services: web
- files:
    compose.yaml: |
      services:
        web: {image: web, restart: sometimes}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: web
          networks:
            default: null
          restart: sometimes
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, deploy: {resources: {reservations: {cpus: 99}}}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          deploy:
            resources:
              reservations:
                cpus: 99
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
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
        web: {image: web, environment: {MODE: b}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          environment:
            MODE: b
          image: web
          networks:
            default: null
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: web, environment: {MODE: broken}}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          environment:
            MODE: broken
          image: web
          networks:
            default: null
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
