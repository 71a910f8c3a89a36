import test from 'ava';
import { certificateAdvice } from '../../../../agent/api/doctor/advice.ts';
import { problem } from '../../../../agent/api/doctor/finding.ts';
import { problemFindings } from '../../../../agent/api/doctor/problem-findings.ts';
import type { Finding } from '../../../../agent/api/doctor/types.ts';
import type { ProblemJson } from '../../../../shared/docker/api/problems.ts';
import { CertificateState } from '../../../../shared/gen/shoal/v1/certificates.ts';

const ofNode = (Kind: string, Severity: ProblemJson['Severity'], name: string): ProblemJson => ({
  ID: `${Kind}/${name}`,
  Kind,
  Severity,
  Object: { Type: 'node', ID: name, Name: name },
  Since: '2026-01-01T00:00:00Z',
  Cause: 'a cause',
  Remedy: 'a remedy',
});

const lines = (found: readonly Finding[]) =>
  found.map(({ level, check, text }) => `${level} ${check} ${text}`);

const OPTIONS = { nodeId: 'h1', ofHost: [], includesAll: true };

test('problemFindings() maps severities to levels, and omits unrelated kinds by default', (t) => {
  const problems = [
    ofNode('node-down', 'critical', 'h2'),
    ofNode('reboot-overdue', 'warning', 'h3'),
    ofNode('node-unreachable', 'warning', 'h4'),
  ];
  t.deepEqual(lines(problemFindings(problems, OPTIONS)), [
    'problem node node h2: a cause',
    'problem inbound node h4: a cause',
    'warning node node h3: a cause',
  ]);
  t.deepEqual(lines(problemFindings(problems, { ...OPTIONS, includesAll: false })), [
    'problem inbound node h4: a cause',
  ]);
  t.like(problemFindings([], OPTIONS), [{ level: 'ok' }]);
});

test('problemFindings() does not repeat a host check, and summarizes many problems', (t) => {
  const full = ['h1', 'h2'].map((name) => ofNode('disk-pressure', 'critical', name));
  const ofHost = [problem('disk', 'the disk is full', 'free space')];
  t.like(problemFindings(full, { ...OPTIONS, ofHost }), {
    length: 1,
    0: { text: 'node h2: a cause' },
  });
  t.is(problemFindings(full, OPTIONS).length, 2);
  const many = Array.from({ length: 50 }, (_, index) =>
    ofNode('node-down', 'critical', `n${index}`),
  );
  t.is(problemFindings(many, OPTIONS).at(-1)?.text, 'and 30 more');
});

test('the doctor advises on untrusted certificates', (t) => {
  const certificates = [{ source: 'acme' }, { source: 'cluster' }].map((fields) =>
    CertificateState.fromPartial(fields),
  );
  const advice = (acmeEnabled: boolean) => lines(certificateAdvice({ certificates, acmeEnabled }));
  t.regex(advice(false).join(), /^warning https ACME is disabled, so 1 of 2 host names/);
  t.regex(advice(true).join(), /until their ACME orders complete$/);
  t.deepEqual(certificateAdvice({ certificates: [], acmeEnabled: false }), []);
});
