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
