# Reports what a process can observe and do, as lines of "name: value", and then waits.
say() { name=$1; shift; echo "$name: $(echo $("$@" 2>&1))"; }
can() { name=$1; shift; if ("$@") >/dev/null 2>&1; then echo "$name: yes"; else echo "$name: no"; fi; }
status() { sed -n "s/^$1:\s*//p" /proc/$$/status; }
append() { echo "$2" >>"$1"; }
opens() { : <"$1"; }
bytes() { if [ -d "$1" ]; then ls "$1" | head -n 1 | wc -l; else head -c 1 "$1" 2>/dev/null | wc -c; fi; }
mounted() { awk -v at="$1" '$2 == at { last = $3 " " $4 } END { print last }' /proc/mounts | tr , ' ' |
  tr ' ' '\n' | grep -xE 'proc|sysfs|tmpfs|devpts|mqueue|overlay|r[ow]|no(suid|dev|exec)|gid=5'; }
limit() { cat "/sys/fs/cgroup/$1" 2>/dev/null || cat "/sys/fs/cgroup/$2"; }

say pid echo "$([ $$ = 1 ] && echo first || echo later), parent $PPID"
say user id
say directory pwd
say umask umask
say variables echo "$HOME $TERM"
for field in Groups CapInh CapPrm CapEff CapBnd CapAmb NoNewPrivs Seccomp SigBlk SigIgn; do
  say "$field" status "$field"
done
say descriptors sh -c 'ls /proc/$$/fd; true'
say open-files sh -c 'ulimit -Sn; ulimit -Hn'
say locked-memory ulimit -l
say memory-limit limit memory.max memory/memory.limit_in_bytes
say oom-score cat /proc/self/oom_score_adj
for path in / /proc /proc/sys /sys /dev /dev/pts /dev/shm /dev/mqueue /scratch; do
  say "mount $path" mounted "$path"
done
say shared-memory sh -c "df -k /dev/shm | awk 'NR == 2 { print \$2 }'"
say devices sh -c 'cd /dev; stat -c %n=%F=%a $(ls | grep -vxE "init|core|loop[0-9]+|tty[0-9]+")'
for path in /proc/kcore /proc/keys /proc/timer_list /proc/interrupts /proc/acpi /sys/firmware; do
  say "content $path" bytes "$path"
done
for name in net/core/somaxconn net/ipv4/ping_group_range net/ipv4/ip_unprivileged_port_start \
  kernel/msgmax; do
  say "sysctl $name" cat "/proc/sys/$name"
done
say marks sh -c 'ls /.dockerenv; readlink /etc/mtab'
can terminal test -t 1
say input sh -c 'timeout 1 head -c 1 2>/dev/null; [ $? = 0 ] && echo ended || echo open'

for file in /etc/hosts /etc/hostname /etc/resolv.conf /new /data/new; do
  can "write $file" append "$file" ""
done
can "write /proc/1/fd/1" append /proc/1/fd/1 ""
can "write /proc/sys" sh -c 'cat /proc/sys/kernel/msgmni >/proc/sys/kernel/msgmni'
can "open /dev/fuse" opens /dev/fuse
can "open a new node" sh -c 'mknod /dev/made c 10 229 && : </dev/made'
can mknod mknod /dev/nothing c 1 3
can chown chown 7 /dev/shm
can chroot chroot / true
can mount mount -t tmpfs none /mnt
can "new user namespace" unshare -U true
can "raw ping" busybox ping -c 1 127.0.0.1
can "Debian's ping" /usr/local/bin/ping -c 1 127.0.0.1
can "change an interface" ip link set lo txqueuelen 7
can "raise priority" renice -n -1 -p $$
say setuid /usr/local/bin/id -u
say "SIGUSR1 without a handler" sh -c '[ $0 = 1 ] && kill -USR1 1 && echo ignored' $$

trap 'echo "signal: TERM"; exit' TERM
echo "probe: done"
sleep 1000 &
wait
