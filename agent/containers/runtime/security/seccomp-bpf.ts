import type { OciSeccomp } from '../spec/oci.ts';
import { ENOSYS } from './seccomp-table.ts';
import { ABIS, type Abi, X32_BASE } from './system-call-numbers.ts';

type Condition = NonNullable<OciSeccomp['syscalls'][number]['args']>[number];
/** A seccomp rule for one system call. `result` is the filter's return value if all argument conditions hold. */
type Rule = Readonly<{ result: number; conditions: readonly Condition[] }>;
/** A classic BPF instruction. Jump offsets count from the next instruction. */
type Instruction = readonly [code: number, ifTrue: number, ifFalse: number, value: number];
/**
 * The BPF code for the system call numbers from `first` up to the start of the next range. Every branch of the code
 * ends in a return instruction.
 */
type Range = Readonly<{ first: number; code: readonly Instruction[] }>;

const LOAD = 0x20;
const AND = 0x54;
const JUMP = 0x05;
const IF_EQUAL = 0x15;
const IF_ABOVE = 0x25;
const IF_AT_LEAST = 0x35;
const RETURN = 0x06;
const MAX_INSTRUCTIONS = 4096;

// Offsets in struct seccomp_data. All supported ABIs are little-endian.
const NUMBER_OFFSET = 0;
const ARCH_OFFSET = 4;
const ARGUMENTS_OFFSET = 16;

const EPERM = 1;
const KILL = 0;
const ERRNO = 0x00050000;
const TRACE = 0x7ff00000;
const NOT_IMPLEMENTED = ERRNO + ENOSYS;
const RESULTS: ReadonlyMap<string, number> = new Map([
  ['SCMP_ACT_KILL_PROCESS', 0x80000000],
  ['SCMP_ACT_KILL', KILL],
  ['SCMP_ACT_KILL_THREAD', KILL],
  ['SCMP_ACT_TRAP', 0x00030000],
  ['SCMP_ACT_ERRNO', ERRNO],
  ['SCMP_ACT_NOTIFY', 0x7fc00000],
  ['SCMP_ACT_TRACE', TRACE],
  ['SCMP_ACT_LOG', 0x7ffc0000],
  ['SCMP_ACT_ALLOW', 0x7fff0000],
]);
const OPERATOR = /^SCMP_CMP_(EQ|NE|LT|LE|GT|GE|MASKED_EQ)$/;

/**
 * On x32 and ARM, architecture-specific system calls have numbers from here on. Unlike lower numbers, these do not show
 * how new a call is.
 */
const FIRST_PRIVATE_NUMBER = 512;
/** The system call number (-1) that a ptrace tracer sets to skip a call. */
const SKIPPED_CALL = 0xffffffff;

/**
 * Compiles a seccomp profile that denies by default into a BPF program for crun. `native` is the host's ABI, which is
 * always included.
 *
 * The program has the same effect as the one from libseccomp, with two exceptions. First, a system call that is newer
 * than every call in the profile, or that does not exist, fails with ENOSYS, so that programs fall back to an older
 * call. runc does this itself, but crun does not. Second, the program also covers calls that are newer than the host's
 * libseccomp.
 *
 * Returns undefined if the OCI runtime should compile the profile instead. That is the case if the profile allows calls
 * by default, if it is too large, or if it is invalid and the runtime has to report the error.
 */
export function compileSeccomp(profile: OciSeccomp, native: string): Uint8Array | undefined {
  const fallback = resultOf(profile.defaultAction, profile.defaultErrnoRet);
  const rules = rulesByName(profile);
  if (fallback === undefined || rules === undefined || ABIS[native] === undefined) return undefined;
  if ((fallback | 0) >= TRACE) return undefined;
  const listed = new Set([native, ...profile.architectures]);
  const byAudit = Map.groupBy(Object.entries(ABIS), ([, { audit }]) => audit);
  const program: Instruction[] = [[LOAD, 0, 0, ARCH_OFFSET]];
  for (const [audit, abis] of byAudit) {
    if (!abis.some(([name]) => listed.has(name))) continue;
    const ranges = abis.flatMap(([name, abi]) =>
      listed.has(name) ? rangesOf(abi, rules, fallback) : [constant(abi.base, KILL)],
    );
    if (abis.some(([, { base }]) => base === X32_BASE)) {
      ranges.push(constant(SKIPPED_CALL, NOT_IMPLEMENTED));
    }
    const section: Instruction[] = [[LOAD, 0, 0, NUMBER_OFFSET], ...search(mergeRanges(ranges))];
    program.push([IF_EQUAL, 1, 0, audit], [JUMP, 0, 0, section.length], ...section);
  }
  program.push([RETURN, 0, 0, KILL]);
  return program.length > MAX_INSTRUCTIONS ? undefined : encode(program);
}

function resultOf(action: string, errno: number | undefined): number | undefined {
  const result = RESULTS.get(action);
  if (result !== ERRNO && result !== TRACE) return result;
  const value = errno ?? EPERM;
  return isBelow(value, 2 ** 16) ? result + value : undefined;
}

/** Groups a profile's rules by system call name. Returns undefined if any rule is invalid. */
function rulesByName({ syscalls }: OciSeccomp): Map<string, Rule[]> | undefined {
  const byName = new Map<string, Rule[]>();
  for (const { names, action, errnoRet, args } of syscalls) {
    const result = resultOf(action, errnoRet);
    const all = args ?? [];
    if (result === undefined || !Array.isArray(names)) return undefined;
    if (!Array.isArray(all) || !all.every(isValid)) return undefined;
    // runc and crun treat the conditions as alternatives if two of them test the same argument.
    const areAlternatives = new Set(all.map(({ index }) => index)).size < all.length;
    const groups = areAlternatives ? all.map((condition) => [condition]) : [all];
    const rules = groups.map((conditions) => ({ result, conditions }));
    for (const name of names) byName.set(name, [...(byName.get(name) ?? []), ...rules]);
  }
  return byName;
}

function isValid(condition: Condition | null): boolean {
  return (
    condition !== null &&
    isBelow(condition.index, 6) &&
    OPERATOR.test(condition.op) &&
    [condition.value, condition.valueTwo ?? 0].every((value) => isBelow(value, Infinity))
  );
}

function isBelow(value: number, limit: number): boolean {
  return Number.isInteger(value) && value >= 0 && value < limit;
}

/** Returns the ranges of system call numbers of one ABI, each with its BPF code, in ascending order. */
function rangesOf(abi: Abi, byName: ReadonlyMap<string, Rule[]>, fallback: number): Range[] {
  const calls = [...abi.numbers].sort(([, a], [, b]) => a - b);
  const newest =
    calls.findLast(([name, number]) => number < FIRST_PRIVATE_NUMBER && byName.has(name))?.[1] ??
    Infinity;
  const ranges: Range[] = [];
  let next = 0;
  for (const [name, number] of calls) {
    if (number > newest && number < FIRST_PRIVATE_NUMBER) continue;
    if (number > next) ranges.push(constant(abi.base + next, NOT_IMPLEMENTED));
    const rules = [...(byName.get(name) ?? []), ...multiplexedRules(abi, name, byName)];
    ranges.push({ first: abi.base + number, code: decision(abi, rules, fallback) });
    next = number + 1;
  }
  return [...ranges, constant(abi.base + next, NOT_IMPLEMENTED)];
}

/** As in libseccomp, a rule for `connect` also applies to `socketcall(SYS_CONNECT)`. */
function multiplexedRules(abi: Abi, name: string, byName: ReadonlyMap<string, Rule[]>): Rule[] {
  return [...(abi.multiplexers[name] ?? [])].flatMap(([operation, value]) =>
    (byName.get(operation) ?? []).map(({ result, conditions }) => ({
      result,
      conditions: [
        { index: 0, op: 'SCMP_CMP_EQ', value },
        ...conditions.filter(({ index }) => index !== 0),
      ],
    })),
  );
}

/** A rule without conditions overrides the other rules of a call. Among overlapping conditions, the most restrictive action applies. */
function decision(abi: Abi, all: readonly Rule[], fallback: number): Instruction[] {
  const rules = all.filter(({ result }) => result !== fallback);
  const always = rules.find(({ conditions }) => conditions.length === 0);
  if (always !== undefined) return [[RETURN, 0, 0, always.result]];
  const tests = rules
    .sort((a, b) => (a.result | 0) - (b.result | 0))
    .flatMap(({ result, conditions }) => {
      const code: Instruction[] = [[RETURN, 0, 0, result]];
      for (const condition of conditions) code.unshift(...comparison(abi, condition, code.length));
      return code;
    });
  return [...tests, [RETURN, 0, 0, fallback]];
}

/** Returns code that falls through if the condition holds, and otherwise skips the `skip` instructions that follow it. */
function comparison(
  abi: Abi,
  { index, op, value, valueTwo }: Condition,
  skip: number,
): Instruction[] {
  const isMasked = op === 'SCMP_CMP_MASKED_EQ';
  const isNegated = /_(NE|LT|LE)$/.test(op);
  const test = /_(GT|LE)$/.test(op) ? IF_ABOVE : /_(GE|LT)$/.test(op) ? IF_AT_LEAST : IF_EQUAL;
  const [ifTrue, ifFalse] = isNegated ? [skip, 0] : [0, skip];
  const load = (half: 0 | 1): Instruction[] => [
    [LOAD, 0, 0, ARGUMENTS_OFFSET + 8 * index + 4 * half],
    ...(isMasked ? [[AND, 0, 0, word(value, half)] as const] : []),
  ];
  const expected = (half: 0 | 1) =>
    isMasked ? (word(valueTwo ?? 0, half) & word(value, half)) >>> 0 : word(value, half);
  const low: Instruction[] = [...load(0), [test, ifTrue, ifFalse, expected(0)]];
  if (!abi.has64BitArguments) return low;
  return [
    ...load(1),
    ...(test === IF_EQUAL ? [] : [[IF_ABOVE, 1 + low.length + ifTrue, 0, expected(1)] as const]),
    [IF_EQUAL, 0, low.length + ifFalse, expected(1)],
    ...low,
  ];
}

/** Returns the low (0) or high (1) 32 bits. JSON.parse rounds the maximum value up to 2^64. */
function word(value: number, half: 0 | 1): number {
  if (value >= 2 ** 64) return 0xffffffff;
  return (half === 0 ? value : value / 2 ** 32) >>> 0;
}

function constant(first: number, result: number): Range {
  return { first, code: [[RETURN, 0, 0, result]] };
}

/** Joins adjacent ranges of system call numbers whose BPF code returns the same constant. */
function mergeRanges(ranges: readonly Range[]): Range[] {
  const result = (range: Range | undefined) =>
    range?.code.length === 1 ? range.code[0]?.[3] : Number.NaN;
  return ranges.filter((range, at) => result(range) !== result(ranges[at - 1]));
}

/**
 * Returns BPF code that uses binary search to find the range that contains the system call number, and then runs that
 * range's code.
 */
function search(ranges: readonly Range[]): readonly Instruction[] {
  if (ranges.length === 1) return ranges[0]?.code ?? [];
  const middle = ranges.length >> 1;
  const first = ranges[middle]?.first ?? 0;
  const [below, above] = [search(ranges.slice(0, middle)), search(ranges.slice(middle))];
  // A conditional jump has an 8-bit offset.
  if (below.length <= 0xff) return [[IF_AT_LEAST, below.length, 0, first], ...below, ...above];
  return [[IF_AT_LEAST, 0, 1, first], [JUMP, 0, 0, below.length], ...below, ...above];
}

function encode(program: readonly Instruction[]): Uint8Array {
  const bytes = Buffer.alloc(program.length * 8);
  program.forEach(([code, ifTrue, ifFalse, value], at) => {
    bytes.writeUInt16LE(code, at * 8);
    bytes.writeUInt8(ifTrue, at * 8 + 2);
    bytes.writeUInt8(ifFalse, at * 8 + 3);
    bytes.writeUInt32LE(value, at * 8 + 4);
  });
  return bytes;
}
