#!/bin/bash
# Runs a command under the kernel that fetch.sh has put into a folder: run.sh FOLDER COMMAND...
# The virtual machine sees this machine's files and variables. It has no network, and its changes of files are lost.
set -euo pipefail
folder=$1
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$folder/first" "$work/first"

{
  export -p
  printf 'cd %q\n' "$PWD"
  printf '%q ' "$@"
} > "$work/first/command"
cat > "$work/first/init" <<'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in $(cat /modules/order); do insmod "/modules/$module"; done
mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
mount -t tmpfs -o size=90% changes /changes && mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work merged /merged
mount -t proc proc /merged/proc && mount -t sysfs sys /merged/sys && mount -t devtmpfs dev /merged/dev
ln -s /proc/self/fd /merged/dev/fd && ln -s fd/0 /merged/dev/stdin
ip link set lo up
hostname localhost
cp /command /merged/command
chroot /merged /bin/bash /command < /merged/dev/null
echo $? > /merged/dev/ttyS1
poweroff -f
END
chmod +x "$work/first/init"
(cd "$work/first" && find . | cpio --quiet -o -H newc) > "$work/initrd"

# The processor is emulated, as that works on every machine. It is too slow for measurements.
qemu-system-x86_64 -accel tcg -cpu Westmere,+rdrand -smp "$(nproc)" -m 8G -nodefaults -no-reboot -display none \
  -kernel "$folder/vmlinuz" -initrd "$work/initrd" -append 'console=ttyS0 quiet panic=-1' \
  -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
  -serial stdio -serial "file:$work/status" < /dev/null
[ "$(tr -d '\r' < "$work/status")" = 0 ]
