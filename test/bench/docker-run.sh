#!/usr/bin/env bash
# docker-run.sh IMAGE.tar IMAGE NAME=SOCKET...
# Compares the cost of `docker run` on several engines. They take turns, so that a busy machine slows all of them
# equally. IMAGE must contain `true` and `sleep`. Prints a Markdown table in milliseconds, with the medians of 15
# single commands and of ROUNDS (default 3) batches of 50 containers.
set -euo pipefail
tar=$1 image=$2
shift 2
times=$(mktemp -d)
trap 'rm -rf "$times"' EXIT
now() { date +%s%3N; }
took() { # took WHAT COMMAND...: records the duration of the command for the current engine
  local from what=$1; shift
  from=$(now); "$@" >/dev/null; echo $(($(now) - from)) >>"$times/$name.$what"
}
median() { sort -n "$times/$1" | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
many() { seq 50 | xargs -P 4 -I{} docker run -d --name bench-{} "$image" sleep 600; }
names() { seq -f 'bench-%g' 50; }
in_turn() { # in_turn COUNT COMMAND...: runs the command on each engine, COUNT times
  local count=$1 engine; shift
  for _ in $(seq "$count"); do
    for engine in "${engines[@]}"; do name=${engine%%=*} DOCKER_HOST=unix://${engine#*=} "$@"; done
  done
}
begin() {
  docker load -q -i "$tar" >/dev/null
  docker run --rm "$image" true
  docker run -d --name bench "$image" sleep 600 >/dev/null
}
one() { took run docker run --rm "$image" true; took exec docker exec bench true; }
# shellcheck disable=SC2046
fifty() { took fifty many; took remove docker rm -f $(names); }
end() { docker rm -f bench >/dev/null; }

engines=("$@")
export DOCKER_HOST
in_turn 1 begin
in_turn 15 one
in_turn 1 end
in_turn "${ROUNDS:-3}" fifty
echo '| engine | run --rm | exec | 50 detached, 4 at a time | rm -f of 50 |'
echo '|---|---|---|---|---|'
for engine in "$@"; do
  name=${engine%%=*}
  echo "| $name | $(median "$name.run") | $(median "$name.exec") | $(median "$name.fifty") | $(median "$name.remove") |"
done
