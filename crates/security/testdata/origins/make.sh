#!/bin/sh
# Makes one key in every form that people bring. The store password is store-pw. A key with its own password has key-pw.
# Needs OpenSSL 3.0, Java 17, and the path of a bcprov jar of Bouncy Castle as its argument.
set -e
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out certificate.pem -subj /CN=localhost -days 36500
p12() { out=$1; shift; openssl pkcs12 -export -inkey key.pem -in certificate.pem -passout pass:store-pw -out "$out" "$@"; }
p12 openssl-3.p12
p12 openssl-1.p12 -legacy
p12 rc4.p12 -legacy -certpbe PBE-SHA1-RC4-40 -keypbe PBE-SHA1-RC4-128
p12 no-mac.p12 -nomac
p12 not-encrypted.p12 -certpbe NONE -keypbe NONE
p12 only-certificate.p12 -nokeys
p12 empty-pw.p12 -passout pass:
openssl pkcs8 -topk8 -in key.pem -passout pass:key-pw -out pkcs8-aes.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:key-pw -v1 PBE-SHA1-3DES -out pkcs8-3des.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:key-pw -v2 des3 -out pkcs8-v2-3des.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:key-pw -v1 PBE-MD5-DES -provider legacy -provider default -out pkcs8-md5-des.pem
openssl ec -in key.pem -aes256 -passout pass:key-pw -out sec1-encrypted.pem
openssl x509 -in certificate.pem -outform der -out certificate.der
openssl x509 -in certificate.pem -trustout -out trusted.pem
openssl crl2pkcs7 -nocrl -certfile certificate.pem -out pkcs7.pem
openssl pkcs12 -in openssl-3.p12 -passin pass:store-pw -nodes -out bag-attributes.pem
java -cp "$1" Make.java
