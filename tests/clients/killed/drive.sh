# Runs a Java crash test and restarts the brokers in turn when the test requests it. Source this file after broker.sh.

# drive CLASSPATH SCRATCH CLASS ARGS...: compiles the suite's sources with the shared ones here, and runs CLASS.
drive() {
  local jars=$1 scratch=$2 class=$3 line pid from_driver to_driver restarts=0
  shift 3
  rm -rf "$scratch"
  mkdir -p "$scratch/classes"
  javac -J-XX:TieredStopAtLevel=1 -nowarn -Xlint:none -proc:none -d "$scratch/classes" -cp "$jars" "$here"/src/*.java "$here"/../killed/*.java
  coproc driver { java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$scratch/classes:$jars" "$class" "$broker" "$scratch" "$@" \
    2>"$scratch/driver.log"; }
  pid=$driver_PID
  exec {from_driver}<&"${driver[0]}" {to_driver}>&"${driver[1]}"
  while read -r line <&"$from_driver"; do
    echo "$line"
    if [ "$line" = "RESTART BROKER" ]; then
      restart_broker $((restarts++ % NODES + 1))
      echo >&"$to_driver"
    fi
  done
  exec {from_driver}<&- {to_driver}>&-
  wait "$pid"
}
