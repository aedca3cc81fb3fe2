// What the programs for several nodes share. The addresses follow the first argument.

export const nodes = process.argv.slice(3).map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});

export const logError = (error) => console.error(error.message);
