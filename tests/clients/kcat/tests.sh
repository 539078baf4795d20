# The kcat tests. Each runs in its own directory with errexit on. kcat's stderr is saved in log.*, and a warning or
# error there fails the test.

unique_name() { printf '%s-%08x' "$1" $((RANDOM * 65536 + RANDOM)); }

# kc LOG ARGS...: runs kcat against the broker with a 40 s timeout and appends its stderr to log.LOG.
kc() {
  local log=$1
  shift
  timeout 40 kcat -b "$broker" -m 20 "$@" 2>>"log.$log"
}

assert_equals() {
  if [ "$1" != "$2" ]; then
    printf '%s: expected\n%s\ngot\n%s\n' "${3:-difference}" "$1" "$2"
    return 1
  fi
}

assert_contains() {
  case $2 in
    *"$1"*) ;;
    *) printf 'no "%s" in\n%s\n' "$1" "$2"; return 1 ;;
  esac
}

# A pattern for log lines to ignore. A test that expects a warning overrides it.
ignored_log_pattern='^$'

# librdkafka's lines start with a syslog level (5 is notice); kcat's start with "% ". A test that provokes an error
# writes it to a file that does not match log.*.
check_client_logs() {
  local found
  found=$(grep -HE '^%[0-5]\||ERROR|Delivery failed|Broker: |terminat' log.* 2>/dev/null | grep -vE "$ignored_log_pattern") || true
  if [ -n "$found" ]; then
    echo "$found"
    echo "the client logged a warning or error"
    return 1
  fi
}

kill_children() {
  local pids
  pids=$(jobs -p)
  if [ -n "$pids" ]; then kill $pids 2>/dev/null || true; fi
  wait 2>/dev/null || true
}

# wait_until SECONDS COMMAND...
wait_until() {
  local tries=$(($1 * 10))
  shift
  until "$@"; do
    tries=$((tries - 1))
    if [ $tries -le 0 ]; then
      echo "timed out waiting for: $*"
      return 1
    fi
    sleep 0.1
  done
}

has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

read_until=(-e) # stop at the current end offset

round_trip() { # CODEC [kcat arguments...]
  local codec=$1 topic
  shift
  topic=$(unique_name "codec-$codec")
  seq 500 | sed 's/\(.*\)/key-\1:value \1 of the same old words/' >in
  kc produce -P -t "$topic" -K: -z "$codec" -X linger.ms=50 "$@" <in
  assert_equals "$(sed 's/:/=/' in)" "$(kc consume -C -t "$topic" -o beginning "${read_until[@]}" -q -f '%k=%s\n')" "$codec"
}

test_codec_none() { round_trip none; }
test_codec_gzip() { round_trip gzip; }
test_codec_snappy() { round_trip snappy; }
test_codec_lz4() { round_trip lz4; }
test_codec_zstd() { round_trip zstd; }
test_acks_0() {
  read_until=(-c 500) # the producer can exit before the broker has appended the records
  round_trip none -X acks=0 -X linger.ms=0
}
test_acks_1() { round_trip none -X acks=1; }
test_idempotent_producer() { round_trip lz4 -X enable.idempotence=true; }
test_crc_checked_by_the_client() {
  local topic
  topic=$(unique_name crc)
  seq 100 | kc produce -P -t "$topic" -z gzip
  assert_equals "$(seq 100)" "$(kc consume -C -t "$topic" -o beginning -e -q -X check.crcs=true)"
}

test_null_and_empty_values() {
  local topic
  topic=$(unique_name null)
  printf 'a:1\nb:\nc:3\n' | kc produce -P -t "$topic" -K: -Z
  assert_equals "a 1 1
b -1 
c 1 3" "$(kc consume -C -t "$topic" -o beginning -e -q -f '%k %S %s\n')"
  topic=$(unique_name empty)
  printf 'a:1\nb:\n' | kc produce -P -t "$topic" -K:
  assert_equals "a 1
b 0" "$(kc consume -C -t "$topic" -o beginning -e -q -f '%k %S\n')"
}

test_headers() {
  local topic
  topic=$(unique_name headers)
  echo value | kc produce -P -t "$topic" -H colour=blue -H size=3 -H colour=red
  assert_equals "colour=blue,size=3,colour=red value" "$(kc consume -C -t "$topic" -o beginning -e -q -f '%h %s\n')"
}

test_timestamps() {
  local topic before after stamp
  topic=$(unique_name stamp)
  before=$(date +%s%3N)
  echo value | kc produce -P -t "$topic"
  after=$(date +%s%3N)
  stamp=$(kc consume -C -t "$topic" -o beginning -e -q -f '%T\n')
  [ "$stamp" -ge "$before" ] && [ "$stamp" -le "$after" ] || { echo "$stamp not in $before to $after"; return 1; }
}

test_json_envelope() {
  local topic output
  topic=$(unique_name json)
  echo 'k:v' | kc produce -P -t "$topic" -K:
  output=$(kc consume -C -t "$topic" -o beginning -e -q -J)
  assert_contains "\"topic\":\"$topic\",\"partition\":0,\"offset\":0,\"tstype\":\"create\"" "$output"
  assert_contains '"key":"k","payload":"v"' "$output"
}

test_large_message() {
  local topic
  topic=$(unique_name large)
  head -c 900000 /dev/zero | tr '\0' x >in
  kc produce -P -t "$topic" in
  assert_equals 900000 "$(kc consume -C -t "$topic" -o beginning -e -q -f '%S\n')"
}

test_message_too_large_is_rejected() {
  local topic
  topic=$(unique_name refused)
  head -c 1500000 /dev/zero | tr '\0' x >in
  if timeout 40 kcat -b "$broker" -m 20 -P -t "$topic" -X message.max.bytes=2000000 in 2>rejection; then
    echo "expected kcat to fail"
    return 1
  fi
  assert_contains "Broker: Message size too large" "$(cat rejection)"
}

test_offsets_to_start_from() {
  local topic
  topic=$(unique_name offsets)
  seq 0 99 | kc produce -P -t "$topic"
  assert_equals "$(seq 90 99)" "$(kc tail -C -t "$topic" -p 0 -o -10 -e -q)" "the last ten"
  assert_equals "$(seq 40 99)" "$(kc from -C -t "$topic" -p 0 -o 40 -e -q)" "from 40"
  assert_equals "$(seq 40 44)" "$(kc count -C -t "$topic" -p 0 -o 40 -c 5 -q)" "five from 40"
  assert_equals "" "$(kc end -C -t "$topic" -p 0 -o end -e -q)" "the end"
}

test_offset_out_of_range() {
  local topic
  topic=$(unique_name range)
  seq 0 9 | kc produce -P -t "$topic"
  assert_equals "$(seq 0 9)" "$(timeout 40 kcat -b "$broker" -m 20 -C -t "$topic" -p 0 -o 5000 -e -q -X auto.offset.reset=earliest 2>expected)"
  if timeout 40 kcat -b "$broker" -m 20 -C -t "$topic" -p 0 -o 5000 -e -q -X auto.offset.reset=error 2>rejection; then
    echo "expected kcat to fail"
    return 1
  fi
  assert_contains "out of range" "$(cat rejection)"
}

test_offsets_by_timestamp() {
  local topic first second
  topic=$(unique_name query)
  echo one | kc produce -P -t "$topic"
  sleep 0.05
  echo two | kc produce -P -t "$topic"
  first=$(kc consume -C -t "$topic" -o 0 -c 1 -q -f '%T')
  second=$(kc consume -C -t "$topic" -o 1 -c 1 -q -f '%T')
  assert_equals "$topic [0] offset 0" "$(kc query -Q -t "$topic:0:$first")"
  assert_equals "$topic [0] offset 1" "$(kc query -Q -t "$topic:0:$second")"
  assert_equals "$topic [0] offset 1" "$(kc query -Q -t "$topic:0:$((first + 1))")"
  assert_equals "$topic [0] offset 2" "$(kc query -Q -t "$topic:0:-1")" "latest"
  assert_equals "$topic [0] offset 0" "$(kc query -Q -t "$topic:0:-2")" "earliest"
  assert_equals "$topic [0] offset -1" "$(kc query -Q -t "$topic:0:$((second + 100000))")" "after the last record"
}

test_consume_from_timestamp() {
  local topic second
  topic=$(unique_name span)
  for word in one two three; do
    echo $word | kc produce -P -t "$topic"
    sleep 0.05
  done
  second=$(kc consume -C -t "$topic" -o 1 -c 1 -q -f '%T')
  assert_equals "two
three" "$(kc span -C -t "$topic" -o "s@$second" -e -q)"
}

test_metadata() {
  local topic output
  topic=$(unique_name metadata)
  echo x | kc produce -P -t "$topic"
  output=$(kc list -L)
  assert_contains "$NODES brokers:" "$output"
  assert_contains " at $broker" "$output"
  assert_contains " (controller)" "$output"
  assert_contains "topic \"$topic\" with 1 partitions:" "$output"
  output=$(kc list -L -t "$topic")
  assert_contains " 1 topics:" "$output"
  assert_contains "    partition 0, leader " "$output"
  output=$(kc list -L -J -t "$topic")
  assert_contains "\"topics\":[{\"topic\":\"$topic\",\"partitions\":[{\"partition\":0,\"leader\":" "$output"
  case $output in *'"error"'*) echo "$output"; return 1 ;; esac
}

topic_is_listed() { case $(kc list -L) in *"\"$1\""*) ;; *) return 1 ;; esac; }

# kcat -L allows topic auto-creation, as a producer does, so the topic appears soon after the first response.
test_metadata_creates_the_topic() {
  local topic
  topic=$(unique_name absent)
  assert_contains "topic \"$topic\" with" "$(kc list -L -t "$topic")"
  wait_until 10 topic_is_listed "$topic"
}

test_consumer_waits_for_records() {
  local topic
  topic=$(unique_name live)
  echo first | kc produce -P -t "$topic"
  timeout 40 kcat -b "$broker" -m 20 -C -t "$topic" -o beginning -u -q >out 2>log.live &
  wait_until 20 has_lines out 1
  echo second | kc produce -P -t "$topic"
  wait_until 20 has_lines out 2
  assert_equals "first
second" "$(cat out)"
}

# member NAME GROUP TOPIC...: consumes in the background until interrupted, then commits and leaves the group.
member_options=()
member() {
  : >"out.$1"
  kcat -b "$broker" -u -X auto.offset.reset=earliest -X session.timeout.ms=45000 -X heartbeat.interval.ms=500 \
    -X partition.assignment.strategy="${strategy:-range}" "${member_options[@]}" -f '%p %s\n' -G "${@:2}" >"out.$1" 2>"log.$1" &
}

interrupt() { # PID
  kill -INT "$1"
  wait "$1"
}

test_group_resumes() {
  local topic group
  topic=$(unique_name resume) group=$(unique_name group)
  seq 0 99 | kc produce -P -t "$topic"
  member first "$group" "$topic"
  wait_until 30 has_lines out.first 100
  interrupt $!
  seq 100 149 | kc produce -P -t "$topic"
  member second "$group" "$topic"
  wait_until 30 has_lines out.second 50
  interrupt $!
  assert_equals "$(seq 0 99 | sed 's/^/0 /')" "$(cat out.first)" "before the restart"
  assert_equals "$(seq 100 149 | sed 's/^/0 /')" "$(cat out.second)" "after the restart"
}

has_assignment() { grep -q "assign.*\[0\]" "log.$1"; }

# Uses two single-partition topics, so an assignor that balances across topics gives one to each member.
two_member_group() {
  local one two group first second
  one=$(unique_name one) two=$(unique_name two) group=$(unique_name group)
  seq 0 9 | kc produce -P -t "$one"
  seq 0 9 | kc produce -P -t "$two"
  strategy=$1
  member first "$group" "$one" "$two"
  first=$!
  wait_until 30 has_lines out.first 20
  member second "$group" "$one" "$two"
  second=$!
  wait_until 30 has_assignment second
  seq 10 19 | kc produce -P -t "$one"
  seq 10 19 | kc produce -P -t "$two"
  wait_until 30 has_lines out.second 10
  wait_until 30 has_lines out.first 30
  interrupt $second
  seq 20 29 | kc produce -P -t "$one"
  seq 20 29 | kc produce -P -t "$two"
  wait_until 30 has_lines out.first 50
  interrupt $first
  assert_equals 60 "$(cat out.first out.second | wc -l)" "records delivered"
}

test_group_of_two_round_robin() { two_member_group roundrobin; }
test_group_of_two_cooperative() { two_member_group cooperative-sticky; }

test_static_member_returns() {
  local topic group
  topic=$(unique_name static) group=$(unique_name group)
  seq 0 9 | kc produce -P -t "$topic"
  member_options=(-X group.instance.id=left)
  member first "$group" "$topic"
  wait_until 30 has_lines out.first 10
  interrupt $!
  seq 10 19 | kc produce -P -t "$topic"
  member second "$group" "$topic"
  wait_until 30 has_lines out.second 10
  interrupt $!
  assert_equals "$(seq 10 19 | sed 's/^/0 /')" "$(cat out.second)"
}

test_transaction() {
  local topic
  # The first transaction's markers are written after its EndTxn response, so the second producer may have to retry.
  ignored_log_pattern='\|GETPID\|.*another concurrent operation on the same transaction'
  topic=$(unique_name transaction)
  seq 10 | kc produce -P -t "$topic" -X transactional.id="$topic"
  seq 11 20 | kc produce -P -t "$topic" -X transactional.id="$topic"
  assert_equals "$(seq 20)" "$(kc consume -C -t "$topic" -o beginning -e -q -X isolation.level=read_committed)"
}

# legacy VERSION ARGS...: runs kcat with the protocol of that Kafka release, without an ApiVersions request.
legacy() {
  local version=$1
  shift
  kc "legacy" -X api.version.request=false -X broker.version.fallback="$version" "$@"
}

legacy_produce() { # VERSION CODEC
  local topic
  topic=$(unique_name legacy)
  echo now | kc produce -P -t "$topic" # auto-creates the topic using the current protocol
  seq 200 | legacy "$1" -P -t "$topic" -z "$2" -X linger.ms=50
  assert_equals "now
$(seq 200)" "$(kc today -C -t "$topic" -o beginning -e -q)" "read with the current protocol"
}

legacy_read() { # VERSION CODEC
  local topic
  topic=$(unique_name legacy)
  seq 200 | kc produce -P -t "$topic" -z "$2" -X linger.ms=50
  assert_equals "$(seq 200)" "$(legacy "$1" -C -t "$topic" -o beginning -e -q)" "read with the protocol of $1"
}

test_legacy_produce_0_8_2() { legacy_produce 0.8.2.2 none; }
test_legacy_produce_0_8_2_gzip() { legacy_produce 0.8.2.2 gzip; }
test_legacy_produce_0_8_2_snappy() { legacy_produce 0.8.2.2 snappy; }
test_legacy_produce_0_9() { legacy_produce 0.9.0.1 none; }
test_legacy_produce_0_9_lz4() { legacy_produce 0.9.0.1 lz4; }
test_legacy_read_0_8_2() { legacy_read 0.8.2.2 none; }
test_legacy_read_0_9_gzip() { legacy_read 0.9.0.1 gzip; }
test_legacy_read_0_9_lz4() { legacy_read 0.9.0.1 lz4; }

# The broker down-converts a v2 batch for a legacy client, even when the fetch starts in the middle of the batch.
test_legacy_reads_from_the_middle() {
  local topic codec
  for codec in none gzip snappy; do
    topic=$(unique_name middle)
    seq 0 99 | kc produce -P -t "$topic" -z "$codec" -X linger.ms=100
    assert_equals "$(seq 37 99)" "$(legacy 0.9.0.1 -C -t "$topic" -p 0 -o 37 -e -q)" "$codec"
    assert_equals "$(seq 90 99)" "$(legacy 0.9.0.1 -C -t "$topic" -p 0 -o -10 -e -q)" "$codec, the last ten"
  done
}

test_legacy_group_resumes() {
  local topic group
  topic=$(unique_name resume) group=$(unique_name group)
  seq 0 9 | kc produce -P -t "$topic"
  # Before 0.10.1 the session timeout is also the maximum poll interval, and the client warns if the two differ.
  member_options=(-X api.version.request=false -X broker.version.fallback=0.9.0.1 -X max.poll.interval.ms=45000)
  member first "$group" "$topic"
  wait_until 30 has_lines out.first 10
  interrupt $!
  seq 10 19 | kc produce -P -t "$topic"
  member second "$group" "$topic"
  wait_until 30 has_lines out.second 10
  interrupt $!
  member_options=()
  member third "$group" "$topic"
  seq 20 29 | kc produce -P -t "$topic"
  wait_until 30 has_lines out.third 10
  interrupt $!
  assert_equals "$(seq 10 19 | sed 's/^/0 /')" "$(cat out.second)" "after the restart"
  assert_equals "$(seq 20 29 | sed 's/^/0 /')" "$(cat out.third)" "after the upgrade"
}
