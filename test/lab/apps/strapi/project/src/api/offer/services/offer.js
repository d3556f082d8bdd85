module.exports = require("@strapi/strapi").factories.createCoreService("api::offer.offer");
