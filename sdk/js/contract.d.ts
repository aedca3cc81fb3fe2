// The functions of engine.wit that outboard.js imports.

declare module "outboard:engine/tables@0.8.0" {
  export function get(table: number, key: Uint8Array): Uint8Array | undefined;
  export function put(table: number, key: Uint8Array, value: Uint8Array): void;
  function remove(table: number, key: Uint8Array): boolean;
  export { remove as delete };
  export function scan(
    table: number,
    start: Uint8Array,
    end: Uint8Array | undefined,
    limit: number,
    reverse: boolean,
  ): Uint8Array;
}

declare module "outboard:engine/changes@0.8.0" {
  export function publish(channel: Uint8Array, text: Uint8Array): void;
}

declare module "outboard:engine/returns@0.8.0" {
  export function declare(database: number, key: Uint8Array, command: Uint8Array): void;
  export function cancel(database: number, key: Uint8Array | undefined): void;
}

declare module "outboard:engine/callers@0.8.0" {
  export function current(): { tag: "user" | "client"; val: string } | undefined;
}

declare module "outboard:engine/log@0.8.0" {
  export function write(level: "trace" | "debug" | "info" | "warn" | "error", message: string): void;
}
