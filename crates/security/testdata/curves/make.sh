#!/bin/sh
# Makes an authority, and a key with a certificate for localhost. Both keys are of P-521, and the signatures use SHA-512.
set -eu
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -sha512 -nodes -days 36500"
$new -subj /CN=authority -keyout authority.key -out authority.pem
$new -subj /CN=localhost -keyout localhost.key -out localhost.crt -CA authority.pem -CAkey authority.key \
  -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE
cat localhost.key localhost.crt > localhost.pem
rm authority.key localhost.key localhost.crt
