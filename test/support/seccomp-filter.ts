export type SystemCall = Readonly<{ audit: number; number: number; args?: readonly bigint[] }>;

/** Runs a seccomp BPF program as the kernel does, and returns its result. */
export function runFilter(bytes: Uint8Array, { audit, number, args = [] }: SystemCall): number {
  const program = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const data = Buffer.alloc(64);
  data.writeUInt32LE(number, 0);
  data.writeUInt32LE(audit, 4);
  for (const [index, value] of args.entries()) data.writeBigUInt64LE(value, 16 + 8 * index);
  let register = 0;
  for (let at = 0; ; at += 8) {
    const [code, value] = [program.readUInt16LE(at), program.readUInt32LE(at + 4)];
    const branch = (holds: boolean) => 8 * program.readUInt8(at + (holds ? 2 : 3));
    if (code === 0x06) return value;
    if (code === 0x20) register = data.readUInt32LE(value);
    else if (code === 0x54) register = (register & value) >>> 0;
    else if (code === 0x05) at += 8 * value;
    else if (code === 0x15) at += branch(register === value);
    else if (code === 0x25) at += branch(register > value);
    else if (code === 0x35) at += branch(register >= value);
    else throw new RangeError(`unknown BPF instruction ${code}`);
  }
}
