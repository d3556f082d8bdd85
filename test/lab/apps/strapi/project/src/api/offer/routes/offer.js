module.exports = require("@strapi/strapi").factories.createCoreRouter("api::offer.offer");
