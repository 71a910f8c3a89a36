#!/bin/sh
# Generates shared/gen from proto/. Writes to a temporary directory first, so that a failed run keeps the old files.
# With --check, only verifies that shared/gen is up to date.
set -eu
cd "$(dirname "$0")/.."
. deploy/program-path.sh
PATH="$PWD/node_modules/.bin:$PATH"
command -v protoc >/dev/null || { echo "protoc is missing: run \"bash deploy/setup.sh --unprivileged\"" >&2; exit 1; }
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
protoc --plugin=protoc-gen-ts_proto=node_modules/.bin/protoc-gen-ts_proto --ts_proto_out="$out" \
  --ts_proto_opt=outputServices=grpc-js,env=node,esModuleInterop=true,importSuffix=.ts \
  --ts_proto_opt=forceLong=number,useJsTypeOverride=true,oneof=unions-value,enumsAsLiterals=true,removeEnumPrefix=true,unrecognizedEnum=false \
  --ts_proto_opt=annotateFilesWithVersion=false,exportCommonSymbols=false,useExactTypes=false,outputJsonMethods=false,outputTypeRegistry=false \
  -I proto $(cd proto && find . -name '*.proto' | sed 's|^\./||' | sort)
# Use the faster writer in shared/protobuf, and convert 64-bit values to numbers without formatting them as strings.
# Mark the creation of each client as pure, so that a bundle omits the unused services and their messages.
for file in $(cd "$out" && find . -name '*.ts'); do
  shared=$(dirname "$file" | sed 's|[^/][^/]*|..|g')
  sed -i -e "s|\"@bufbuild/protobuf/wire\"|\"$shared/protobuf/io/wire.ts\"|" \
    -e 's|= makeGenericClientConstructor(|= /* @__PURE__ */ makeGenericClientConstructor(|' \
    -e 's|globalThis.Number(int64.toString())|globalThis.Number(int64)|' "$out/$file"
done
# Stored objects stay in memory for long, so their bytes fields must not share a block with other buffers.
sed -i -e 's|Buffer.from(reader.bytes())|unpooled(reader.bytes())|' \
  -e '/^import { BinaryReader/a import { unpooled } from "../../../unpooled.ts";' "$out/shoal/v1/objects.ts"
if [ "${1:-}" = --check ]; then
  diff -r "$out" shared/gen >/dev/null || { echo "shared/gen is not what proto/ gives: run npm run gen and commit it" >&2; exit 1; }
  exit 0
fi
rm -rf shared/gen && cp -r "$out" shared/gen && chmod -R u+rwX,go+rX shared/gen
