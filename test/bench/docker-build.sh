#!/usr/bin/env bash
# docker-build.sh IMAGE.tar IMAGE NAME=SOCKET=CPU...: what `docker build` costs on several engines, in turn. IMAGE has
# busybox; CPU is a command that prints the seconds of CPU that the engine and its containers have used. Prints a Markdown table:
# seconds of CPU and of time, for a file of three stages (built anew, and from the cache) and for a COPY of 2,000 files (40 MB). The
# median of RUNS (default 5). Clients take buildx where it is installed; their own CPU does not count. Engines write
# records and collect garbage after they have answered: the next AFTER seconds (default 0.5) count as CPU of that build.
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
measure() { # measure FOLDER OPTION...: "CPU TIME" of one build
  local folder=$1 before from until
  shift
  before=$(used) from=$(date +%s.%N)
  docker build -q "$@" -t bench "$work/$folder" >"$work/output" 2>&1 || { cat "$work/output" >&2; exit 1; }
  until=$(date +%s.%N)
  sleep "${AFTER:-0.5}"
  awk -v a="$before" -v b="$(used)" -v c="$from" -v d="$until" 'BEGIN { printf "%.3f %.2f\n", b - a, d - c }'
}
median() { # median COLUMN, of lines on stdin
  awk -v c="$1" '{print $c}' | sort -n | sed -n "$(((runs + 1) / 2))p"
}
row() { printf ' %s / %s |' "$(median 1 <"$1")" "$(median 2 <"$1")"; }
on() { # on ENGINE: sets the name, and all that `docker` and `used` need
  IFS='=' read -r name socket cpu <<<"$1"
  export DOCKER_HOST=unix://$socket
}
for engine in "$@"; do
  on "$engine"
  docker load -q -i "$tar" >/dev/null
done
# In turn, so that whatever else the machine does meets all of them. The first round compiles and warms, and does not count.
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
