/** Reports whether the contents of /proc/self/mountinfo list a mount at `path`. */
export function hasMountAt(mountinfo: string, path: string): boolean {
  return mountinfo.split('\n').some((line) => {
    const target = line.split(' ')[4] ?? '';
    return (
      target.replace(/\\(\d{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))) ===
      path
    );
  });
}
