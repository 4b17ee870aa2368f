- files:
    compose.yaml: |
      services:
        asks: {image: a, runtime: nvidia, gpus: [{count: 3}], environment: [NVIDIA_VISIBLE_DEVICES=all]}
        bare: {image: a, runtime: nvidia}
        listed: {image: a, runtime: nvidia, environment: ["NVIDIA_VISIBLE_DEVICES=0,2"]}
        none: {image: a, runtime: nvidia, environment: [NVIDIA_VISIBLE_DEVICES=void]}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        asks:
          environment:
            NVIDIA_VISIBLE_DEVICES: all
          gpus:
            - count: 3
          image: a
          networks:
            default: null
          runtime: nvidia
        bare:
          image: a
          networks:
            default: null
          runtime: nvidia
        listed:
          environment:
            NVIDIA_VISIBLE_DEVICES: 0,2
          image: a
          networks:
            default: null
          runtime: nvidia
        none:
          environment:
            NVIDIA_VISIBLE_DEVICES: void
          image: a
          networks:
            default: null
          runtime: nvidia
      networks:
        default:
          name: shop_default
- files:
    compose.yaml: |
      services:
        web: {image: a, runtime: runsc}
  outputs:
    -f compose.yaml config: |
      name: shop
      services:
        web:
          image: a
          networks:
            default: null
          runtime: runsc
      networks:
        default:
          name: shop_default
