module.exports = {
  connection: {
    client: "postgres",
    connection: { host: "db", port: 5432, database: "strapi", user: "strapi", password: "strapi" },
  },
};
