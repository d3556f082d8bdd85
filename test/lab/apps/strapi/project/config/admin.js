module.exports = {
  serveAdminPanel: false,
  auth: { secret: "admin-secret" },
  apiToken: { salt: "api-token-salt" },
  transfer: { token: { salt: "transfer-token-salt" } },
  secrets: { encryptionKey: "encryption-key" },
};
