- name: office
  machines: [desk1, desk2]
  resources: cpus:8;mem:30000
  idleSeconds: 900
  # A booting machine answers no ping, but it counts as listed while `start` runs.
  start: |
    case $RIMROCK_MACHINE in
      desk1) mac=00:00:5e:00:53:01 ;;
      desk2) mac=00:00:5e:00:53:02 ;;
    esac
    until ping -c 1 -W 2 "$RIMROCK_MACHINE" >/dev/null; do
      wakeonlan -i 192.0.2.255 -p 9 "${mac:?}" && sleep 3 || exit
    done
  stop: ssh -o BatchMode=yes -o ConnectTimeout=10 "$RIMROCK_MACHINE" sudo systemctl poweroff
  # ping exits with 1 if there is no reply, and with 2 on an error.
  list: |
    for machine in desk1 desk2; do
      ping -c 1 -w 3 $machine >/dev/null
      case $? in 0) echo $machine ;; 1) ;; *) exit 1 ;; esac
    done
