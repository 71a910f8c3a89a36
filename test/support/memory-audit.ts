import type { AuditFile } from '../../manager/api/audit/audit-log.ts';

export function memoryAudit(): AuditFile {
  const files = new Map<string, string[]>();
  return {
    append: async (category, lines) =>
      void files.set(category, [...(files.get(category) ?? []), ...lines]),
    read: async (category) => files.get(category) ?? [],
    flush: async () => undefined,
  };
}
