#!/usr/bin/env bash
# docker-build.sh IMAGE.tar IMAGE NAME=SOCKET=CPU...
# Compares the cost of `docker build` on several engines, taking turns. IMAGE must contain busybox. CPU is a command
# that prints the CPU seconds that the engine and its containers have used.
#
# Prints a Markdown table of CPU seconds and elapsed seconds for a three-stage build (cold and cached) and for a COPY
# of 2,000 files (40 MB). Each figure is the median of RUNS (default 5). The client uses buildx if it is installed, and
# its own CPU time is not counted. Engines write records and collect garbage after they respond, so the CPU time of the
# next AFTER seconds (default 0.5) counts toward the build.
set -euo pipefail
tar=$1 image=$2 runs=${RUNS:-5}
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/stages" "$work/files"
for i in $(seq 20); do head -c 100000 /dev/urandom >"$work/stages/file-$i"; done
for i in $(seq 0 39); do
  mkdir "$work/files/$i"
  head -c 1000000 /dev/urandom | split -b 20000 - "$work/files/$i/"
done
cat >"$work/stages/Dockerfile" <<FILE
FROM $image AS first
WORKDIR /src
COPY . .
RUN cat file-* >all && echo BUILD >mark
RUN sha256sum all >sum
FROM $image AS second
RUN head -c 1000000 /dev/zero >/zeros
RUN gzip /zeros
FROM $image
WORKDIR /app
COPY --from=first /src/sum /src/mark ./
COPY --from=second /zeros.gz .
RUN cat sum mark >both
RUN ls -l >list
CMD ["cat", "both"]
FILE
printf 'FROM %s\nCOPY . /files\n' "$image" >"$work/files/Dockerfile"
used() { eval "$cpu"; }
measure() { # measure DIRECTORY OPTION...: runs one build and prints "CPU TIME"
  local folder=$1 before from until
  shift
  before=$(used) from=$(date +%s.%N)
  docker build -q "$@" -t bench "$work/$folder" >"$work/output" 2>&1 || { cat "$work/output" >&2; exit 1; }
  until=$(date +%s.%N)
  sleep "${AFTER:-0.5}"
  awk -v a="$before" -v b="$(used)" -v c="$from" -v d="$until" 'BEGIN { printf "%.3f %.2f\n", b - a, d - c }'
}
median() { # median COLUMN: prints the median of that column of stdin
  awk -v c="$1" '{print $c}' | sort -n | sed -n "$(((runs + 1) / 2))p"
}
row() { printf ' %s / %s |' "$(median 1 <"$1")" "$(median 2 <"$1")"; }
on() { # on ENGINE: selects the engine for `docker` and `used`, and sets its name
  IFS='=' read -r name socket cpu <<<"$1"
  export DOCKER_HOST=unix://$socket
}
for engine in "$@"; do
  on "$engine"
  docker load -q -i "$tar" >/dev/null
done
# Alternate the engines, so that other load affects them equally. The first round is a warm-up and is not counted.
for run in $(seq 0 "$runs"); do
  for engine in "$@"; do
    on "$engine"
    measure stages --no-cache >>"$work/$name-cold"
    measure stages >>"$work/$name-cached"
    echo "$name $run $$" >"$work/files/0/changed"
    measure files >>"$work/$name-files"
    [ "$run" != 0 ] || rm "$work/$name"-*
  done
done
echo '| engine | 3 stages, anew | from the cache | COPY of 2,000 files |'
echo '|---|---|---|---|'
for engine in "$@"; do
  on "$engine"
  echo "| $name |$(row "$work/$name-cold")$(row "$work/$name-cached")$(row "$work/$name-files")"
done
