# Turns a Markdown page into a shell script for session.sh. `run` describes the comments that it understands.

function argument(prefix) {
  return substr($0, length(prefix) + 1, length($0) - length(prefix) - length(" -->"))
}

# A block inside a list item is indented.
!fenced { indent = match($0, /[^ ]/) - 1 }
{ $0 = substr($0, indent + 1) }

fenced && /^```$/ {
  if (running && brokers) print "wait\n}\nstart_brokers " brokers " block"
  fenced = running = brokers = skip = 0
  next
}
fenced { if (running) print; next }
/^```/ {
  fenced = 1
  running = $0 == "```sh" && !skip
  if (running) print "echo '== " FILENAME ":" FNR "'"
  if (running && brokers) print "block() {"
  next
}
/^<!-- not run: .+ -->$/ { skip = 1; next }
/^<!-- test: start [0-9]+ -->$/ { brokers = $4; next }
/^<!-- test: run .+ -->$/ { print argument("<!-- test: run "); next }
/^<!-- test: broker.* -->$/ { print "start_brokers 1 ottla --set log.dirs=data-" FNR argument("<!-- test: broker"); next }
/^<!-- (test|not run):/ { print "echo '" FILENAME ":" FNR ": unknown test directive'; exit 1" }
