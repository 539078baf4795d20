#!/usr/bin/env bash
# Tests kcat's authentication and authorization. kcat cannot obtain a signed OAuth token, so the only OAUTHBEARER test
# is that its unsigned token is rejected.
set -uo pipefail
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
status=0

kc() { # LISTENER [OPTION...] -- ARGS...
  local address=${!1} options=()
  shift
  while [ "$1" != -- ]; do options+=(-X "$1"); shift; done
  timeout 30 kcat -b "$address" -m 20 "${options[@]}" "${@:2}"
}

tls=(security.protocol=SASL_SSL "ssl.ca.location=$FILES/ca.crt")
credentials=(sasl.username=bob "sasl.password=$PASSWORD")
plain=(sasl.mechanisms=PLAIN "${credentials[@]}")

round_trip() { # LISTENER OPTION...
  local topic
  topic=bob-topic-$RANDOM$RANDOM
  seq 20 >"$scratch/in"
  kc "$@" -- -P -t "$topic" <"$scratch/in" &&
    kc "$@" auto.offset.reset=earliest -- -G "bob-group-$RANDOM" -c 20 -q "$topic" >"$scratch/out" &&
    cmp "$scratch/in" "$scratch/out"
}

assert_rejected() { # CASE EXPECTED_TEXT COMMAND...
  local label=$1 expected=$2 text
  shift 2
  "$@" >"$scratch/error" 2>&1 </dev/null && { echo "$label: not rejected"; return 1; }
  text=$(grep -m 1 -F "$expected" "$scratch/error") || { echo "$label: no \"$expected\" in"; cat "$scratch/error"; return 1; }
  echo "rejected kcat, $label: $text"
}

check() { # NAME COMMAND...
  local name=$1 start_us=${EPOCHREALTIME/./} verdict="ok  "
  shift
  "$@" >"$scratch/output" 2>&1 || verdict=FAIL status=1
  grep '^rejected ' "$scratch/output"
  echo "$verdict kcat: $name ($(((${EPOCHREALTIME/./} - start_us) / 1000)) ms)"
  [ "$verdict" != FAIL ] || sed 's/^/     /' "$scratch/output"
}

not_authorized() {
  assert_rejected "produce" "Topic authorization failed" kc LOGIN "${tls[@]}" "${plain[@]}" -- -P -t secret "$0" &&
    assert_rejected "consume" "Topic authorization failed" kc LOGIN "${tls[@]}" "${plain[@]}" -- -C -t secret -e &&
    assert_rejected "join a group" "Group authorization failed" kc LOGIN "${tls[@]}" "${plain[@]}" -- -G secret bobs
}

certificate=(security.protocol=SSL "${tls[@]:1}" "ssl.certificate.location=$FILES/bob.crt" "ssl.key.location=$FILES/bob.key")
check "certificate" round_trip MUTUAL "${certificate[@]}"
check "PLAIN" round_trip LOGIN "${tls[@]}" "${plain[@]}"
# Before 2.6.1, librdkafka repeats its nonce in the final SCRAM message. Kafka rejects that since 4.0.
version=$(kcat -V | grep -o 'librdkafka [0-9.]*' | cut -d' ' -f2)
for mechanism in SCRAM-SHA-256 SCRAM-SHA-512; do
  if [ -z "${ON_KAFKA:-}" ] || [ "$(printf '%s\n' 2.6.1 "$version" | sort -V | head -n 1)" = 2.6.1 ]; then
    check "$mechanism" round_trip LOGIN "${tls[@]}" "sasl.mechanisms=$mechanism" "${credentials[@]}"
  else
    check "$mechanism" assert_rejected "$mechanism with librdkafka $version" "invalid credentials with SASL mechanism $mechanism" \
      kc CLEAR security.protocol=SASL_PLAINTEXT "sasl.mechanisms=$mechanism" "${credentials[@]}" -- -L -m 2
  fi
done
check "wrong password" assert_rejected "wrong password" "Invalid username or password" \
  kc LOGIN "${tls[@]}" "${plain[@]}" "sasl.password=$WRONG_PASSWORD" -- -L -m 2
check "unknown CA" assert_rejected "unknown CA" "certificate verify failed" \
  kc LOGIN "${tls[@]}" "${plain[@]}" "ssl.ca.location=$FILES/others.crt" -- -L -m 2
check "unsigned token" assert_rejected "unsigned token" "invalid_token" \
  kc LOGIN "${tls[@]}" sasl.mechanisms=OAUTHBEARER enable.sasl.oauthbearer.unsecure.jwt=true \
  "sasl.oauthbearer.config=principal=bob" -- -L -m 2
check "not authorized" not_authorized
exit $status
