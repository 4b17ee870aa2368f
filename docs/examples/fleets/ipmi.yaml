- name: rack
  machines: [node5, node6, node7]
  resources: cpus:32;mem:128000
  idleSeconds: 900
  start: ./bmc "$RIMROCK_MACHINE" chassis power on
  stop: ./bmc "$RIMROCK_MACHINE" chassis power soft
  list: |
    for machine in node5 node6 node7; do
      state=$(./bmc $machine chassis power status) || exit
      [ "$state" = "Chassis Power is off" ] || echo $machine
    done
