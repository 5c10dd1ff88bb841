# shellcheck shell=bash disable=SC2034,SC2154
# before: sudo cp
start 1
# before: sudo tee
printf '[ca]\ndefault_ca = test\n[test]\ndatabase = index.txt\n' > ca.cnf
touch index.txt
ca=(-config ca.cnf -cert ca.crt -keyfile ca.key -md sha256)
openssl ca "${ca[@]}" -revoke client.crt
openssl ca "${ca[@]}" -gencrl -crldays 30 -out ca.crl
# at the end
if node 1 -p 6380 --tls --cacert ca.crt --cert client.crt --key client.key PING; then exit 1; fi
