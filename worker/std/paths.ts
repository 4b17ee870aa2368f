/** Whether `path` is `folder` or lies below it. Both are absolute and normalized. */
export function isWithin(path: string, folder: string, separator = "/"): boolean {
  return (
    path === folder || path.startsWith(folder.endsWith(separator) ? folder : folder + separator)
  );
}
