/** The default ports of web servers and frameworks. 9000 is missing, because PHP-FPM uses it for FastCGI. */
export const WEB_PORTS: ReadonlySet<number> = new Set([
  80, 2368, 3000, 3001, 4000, 4200, 4321, 5000, 5173, 8000, 8001, 8008, 8069, 8080, 8081, 8501,
  8888,
]);
