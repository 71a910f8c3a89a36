/** The default ports of web servers and frameworks. 9000 is missing, because PHP-FPM uses it for FastCGI. */
export const WEB_PORTS: ReadonlySet<number> = new Set([
  80, 2368, 3000, 3001, 4000, 4200, 4321, 5000, 5173, 8000, 8001, 8008, 8069, 8080, 8081, 8501,
  8888,
]);

/** Users publish other protocols on ports such as 3000 and 5000, but hardly on these. */
const PUBLIC_WEB_PORTS = new Set([80, 8080]);
const TLS_PORTS = new Set([443, 8443]);

/** Reports whether a port probably serves plain HTTP. */
export function isWebPort(port: Readonly<{ targetPort: number; publishedPort: number }>): boolean {
  const { targetPort, publishedPort } = port;
  return (
    WEB_PORTS.has(targetPort) || (PUBLIC_WEB_PORTS.has(publishedPort) && !TLS_PORTS.has(targetPort))
  );
}
