/** Returns a key such as `tcp/80`. Two ports with the same key cannot both be published on one address. */
export function portKey(port: Readonly<{ protocol: string; publishedPort: number }>): string {
  return `${port.protocol || 'tcp'}/${port.publishedPort}`;
}
