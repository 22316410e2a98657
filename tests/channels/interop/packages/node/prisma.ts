// Builds a Prisma client on Prisma's own run time, with the settings that `prisma generate` writes for one model. The
// generator itself is left out, because its installation takes longer than all of these tests.

const inlineSchema = `
datasource db {
  provider = "postgresql"
  URL
}
model User {
  name String @id
  @@map("users")
}`;

export interface PrismaTransaction {
  user: { create(row: { data: { name: string } }): Promise<unknown> };
  $queryRawUnsafe(statement: string, ...values: unknown[]): Promise<unknown>;
}
export interface PrismaClient extends PrismaTransaction {
  $transaction(work: ((transaction: PrismaTransaction) => Promise<unknown>) | unknown[]): Promise<unknown>;
  $disconnect(): Promise<void>;
}

export async function prismaClient(release: string, pool: object): Promise<PrismaClient> {
  const isOldest = release === "oldest";
  const client = isOldest ? "oldest-prisma-client" : "@prisma/client";
  const compiler = `${client}/runtime/query_compiler${isOldest ? "" : "_fast"}_bg.postgresql`;
  const { getPrismaClient } = await import(`${client}/runtime/client`);
  const { PrismaPg } = await import(isOldest ? "oldest-prisma-adapter-pg" : "@prisma/adapter-pg");
  const User = { fields: [{ name: "name", kind: "scalar", type: "String" }], dbName: "users" };
  const Client = getPrismaClient({
    activeProvider: "postgresql",
    inlineSchema: inlineSchema.replace("URL", isOldest ? 'url = env("DATABASE_URL")' : ""),
    runtimeDataModel: { models: { User }, enums: {}, types: {} },
    compilerWasm: {
      getRuntime: () => import(`${compiler}.mjs`),
      getQueryCompilerWasmModule: async () =>
        new WebAssembly.Module(Buffer.from((await import(`${compiler}.wasm-base64.mjs`)).wasm, "base64")),
      importName: "./query_compiler_fast_bg.js",
    },
    ...(isOldest
      ? { generator: { config: { engineType: "client" } }, dirname: ".", relativePath: "." }
      : { previewFeatures: [], parameterizationSchema: { strings: [], graph: "AAAA" } }),
  });
  // Fifty transactions queue for two connections, on a machine that may be busy.
  return new Client({ adapter: new PrismaPg(pool), transactionOptions: { maxWait: 60_000, timeout: 60_000 } });
}
