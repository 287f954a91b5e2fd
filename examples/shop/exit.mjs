// pm2 and some libraries keep a process running after an unhandled error.
export function exit(error) {
  console.error(error)
  process.exit(1)
}
