// A loopback proxy that delays each reply of PostgreSQL. Each hub process gets its own.
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

export interface Delay {
  milliseconds: number;
  /** Whether the replies of all connections wait one after the other, which limits the process to a fixed rate of replies. */
  isSerial: boolean;
}

export interface Proxy extends Disposable {
  /** The database URL that leads through the proxy. */
  url: string;
}

export async function startProxy(databaseUrl: string, delay: Delay): Promise<Proxy> {
  const url = new URL(databaseUrl);
  const port = Number(url.port);
  let lastDue = 0;

  function relay(client: Socket): void {
    const database = connect({ host: "127.0.0.1", port, noDelay: true });
    let awaitsReply = false;
    let forwarded = Promise.resolve();
    client.on("data", (chunk) => {
      awaitsReply = true;
      database.write(chunk);
    });
    database.on("data", (chunk) => {
      // Only the first chunk of a reply is delayed. The others follow it in order.
      let due = 0;
      if (awaitsReply) due = lastDue = Math.max(performance.now(), delay.isSerial ? lastDue : 0) + delay.milliseconds;
      awaitsReply = false;
      forwarded = forwarded.then(async () => {
        if (due > performance.now()) await sleep(due - performance.now());
        client.write(chunk);
      });
    });
    // An error closes its socket, and the hub reports the lost connection.
    client.on("error", () => {}).on("close", () => database.destroy());
    database.on("error", () => {}).on("close", () => void forwarded.then(() => client.end()));
  }

  const server = createServer({ noDelay: true }, relay).listen(0, "127.0.0.1");
  await once(server, "listening");
  url.port = String((server.address() as AddressInfo).port);
  return { url: url.href, [Symbol.dispose]: () => void server.close() };
}
