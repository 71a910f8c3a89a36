type Amounts = Readonly<{ nanoCpus?: number | undefined; memoryBytes?: number | undefined }>;

/** Returns a warning for each reservation that exceeds its limit. */
export function reservationWarnings(reserved: Amounts = {}, limits: Amounts = {}): string[] {
  const names = { nanoCpus: 'CPU', memoryBytes: 'memory' } as const;
  return (['nanoCpus', 'memoryBytes'] as const)
    .filter((key) => (reserved[key] ?? 0) > (limits[key] || Number.POSITIVE_INFINITY))
    .map(
      (key) =>
        `the ${names[key]} reservation exceeds the limit, so a task reserves more than it can use: lower the reservation, or raise the limit`,
    );
}
