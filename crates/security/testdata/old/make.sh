#!/bin/sh
# Makes these certificates of version 1, with OpenSSL 3.0: faketime 2020-01-01 sh make.sh
set -eu
for name in authority forger; do
  openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj /CN=authority -keyout $name.key -out $name.pem
done
openssl genpkey -algorithm rsa -out key.pem
sign() { openssl req -new -key key.pem -subj "/CN=$2" | openssl x509 -req -CA "$3.pem" -CAkey "$3.key" -days "$4" -out "$1.pem"; }
sign localhost localhost authority 36500
sign elsewhere elsewhere authority 36500
sign forged localhost forger 36500
sign expired localhost authority 0
rm authority.key forger.*
