#!/bin/bash
# Downloads Debian's newest Linux, and makes a first file system that can mount this machine's files: fetch.sh FOLDER.
# It installs nothing. The mirror is the one that apt uses.
set -euo pipefail
suite=trixie-backports
cd "$1"

mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" > sources.list
mkdir -p lists/partial
apt=(-q -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists"
  -o "Dir::Cache=$PWD" -o APT::Sandbox::User=root)
apt-get "${apt[@]}" update
version=$(apt-cache "${apt[@]}" depends linux-image-amd64 | sed -n 's/.*Depends: linux-image-//p')
apt-get "${apt[@]}" download linux-{base,binary,modules}-"$version"
for package in *.deb; do dpkg-deb -x "$package" linux && rm "$package"; done
ln -s usr/lib linux/lib
depmod -b linux "$version"
cp -L "$(find linux -name 'vmlinuz*' -print -quit)" vmlinuz

mkdir -p first/{bin,modules,host,changes,merged}
cp "$(command -v busybox)" first/bin/
modprobe -d linux -S "$version" --show-depends -a virtio_pci 9pnet_virtio 9p overlay tls gcm aesni_intel chacha chacha20poly1305 \
  | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' \
  | while read -r module; do
    name=$(basename "$module" .xz)
    xz -dcf "$module" > "first/modules/$name"
    echo "$name" >> first/modules/order
  done
rm -r linux lists
